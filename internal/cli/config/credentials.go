package config

import (
	"errors"
	"fmt"

	"cartwheel/internal/base/certs"
	"cartwheel/internal/server/auth"
	"cartwheel/node"
)

// checkCredentials loads the certificates and tokens that cfg names, as a starting node would. Without hasName, it
// checks only that the certificates can be read, because they are valid for one node.
func checkCredentials(cfg node.Config, hasName bool) error {
	var certsErr, tokensErr error
	switch {
	case cfg.Certs == "":
	case hasName:
		_, certsErr = certs.Open(certs.Config{
			Dir: cfg.Certs, Name: cfg.Name, Mode: cfg.TLS, PeerNames: cfg.PeerNames, HTTPCert: cfg.HTTPCert, HTTPKey: cfg.HTTPKey,
		})
	default:
		_, certsErr = certs.ReadBundle(cfg.Certs, certs.RoleNode)
	}
	if certsErr != nil {
		certsErr = fmt.Errorf("cannot load the certificates: %w", certsErr)
	}

	if cfg.Tokens != "" && cfg.Auth != auth.Off {
		_, tokensErr = auth.List(cfg.Tokens)
	}
	return errors.Join(certsErr, tokensErr)
}
