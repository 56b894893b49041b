package nodecmd

import (
	"log/slog"
	"os"
	"os/signal"
	"sync"
	"syscall"

	"cartwheel/internal/base/userfile"
	"cartwheel/node"
)

// handleHangups calls reload for each SIGHUP until the returned function is called, and ignores
// SIGPIPE for the rest of the process. By default, these signals would terminate the node without a
// graceful shutdown when its terminal closes, a service manager reloads it, or the reader of its
// log exits.
func handleHangups(log *slog.Logger, reload func()) (end func()) {
	signal.Ignore(syscall.SIGPIPE) // the write returns an error instead
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	var listener sync.WaitGroup
	listener.Go(func() {
		for range hangups {
			log.Info("received SIGHUP: reloading certificates, tokens and the settings tls, auth, tokens, client-rate and insecure")
			reload()
		}
	})
	return func() {
		signal.Stop(hangups)
		close(hangups)
		listener.Wait()
	}
}

// reloadNode reads the settings again with reread, and applies them to n. If the configuration file
// is not a regular file, such as a pipe that can be read only once, it applies the original cfg
// instead. Errors are left to the node to report.
func reloadNode(n *node.Node, cfg node.Config, file string, reread func() (node.Config, error)) {
	if err := userfile.CheckCurrent(file); err != nil {
		n.ReloadFailed(err)
		return
	}

	if info, err := os.Stat(file); err != nil || info.Mode().IsRegular() {
		if cfg, err = reread(); err != nil {
			n.ReloadFailed(err)
			return
		}
	}
	_ = n.Reload(cfg) // the node logs the error
}
