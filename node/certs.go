package node

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"cartwheel/internal/base/certs"
)

// openCerts reads the node's certificates, if it has any.
func (n *Node) openCerts() (err error) {
	if n.cfg.Certs == "" {
		return nil
	}
	n.certs, err = certs.Open(certs.Config{
		Dir: n.cfg.Certs, Name: n.cfg.Name, Mode: n.cfg.TLS, PeerNames: n.cfg.PeerNames, HTTPCert: n.cfg.HTTPCert, HTTPKey: n.cfg.HTTPKey,
	})
	if err != nil {
		return fmt.Errorf("cannot load the certificates: %w", err)
	}
	n.logCerts()
	return nil
}

// reloadCerts takes the mode of cfg, and the files if they are new and sound.
func (n *Node) reloadCerts(cfg Config) error {
	if n.certs == nil {
		return nil
	}
	renewed, err := n.certs.Reload()
	if n.reloads.files.note(err) {
		n.log.Error("rejected the new certificates; the node keeps using the previous ones", "err", err)
	}
	if switched := n.certs.SetMode(cfg.TLS); switched || renewed {
		n.certsChanged()
	}
	n.warnOfExpiry(time.Now())
	return err
}

// certsChanged is called after the certificate, the authorities or the mode have changed.
func (n *Node) certsChanged() {
	if n.certs.Mode() == certs.Require {
		n.listener.EndPlain()
	}
	n.logCerts()
}

func (n *Node) logCerts() {
	own, _ := n.certs.Own()
	n.log.Info("certificates loaded", "tls", n.certs.Mode(), "serial", certs.Serial(own), "expires", certs.Date(own.NotAfter),
		"authorities", len(n.certs.Authorities()))
	if c := n.certs.HTTPCertificate(); c != nil {
		n.log.Info("HTTP certificate loaded", "serial", certs.Serial(c), "expires", certs.Date(c.NotAfter))
	}
	if n.certs.Mode() == certs.Prefer {
		n.log.Warn(`--tls prefer still accepts connections without TLS; switch to --tls require once "cartwheel ` +
			`status" shows no such connections`)
	}
}

// failure is the error of the last attempt at something that is tried again and again. It is safe for concurrent use.
type failure struct{ text, key atomic.Value }

// note keeps the outcome of an attempt. It reports whether that is an error other than the last one.
func (f *failure) note(err error) (news bool) {
	text := ""
	if err != nil {
		text = err.Error()
	}
	f.text.Store(text)
	key := text
	if r, ok := errors.AsType[*certs.Refusal](err); ok && r.Reason == certs.ReasonDate {
		key = r.Fault // the full text contains the current time, so it would count as a new error every minute
	}
	return f.key.Swap(key) != key && err != nil
}

// String returns the last error, "" after a success.
func (f *failure) String() string {
	text, _ := f.text.Load().(string)
	return text
}
