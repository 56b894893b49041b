package nodecmd

import (
	"log/slog"
	"os"
	"os/signal"
	"sync"
	"syscall"

	"cartwheel/node"
)

// outliveTerminal lets a node go on when its terminal closes, when a service manager reloads it, and when the reader of its
// log goes away. Without it the node would end at once, and not in order. Each SIGHUP calls reload. The returned
// function undoes it.
func outliveTerminal(log *slog.Logger, reload func()) (end func()) {
	signal.Ignore(syscall.SIGPIPE) // the write fails, as to any other file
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

// reloadNode gives a node its settings anew. A file that is a pipe can be read only once, so the first settings stand then.
func reloadNode(n *node.Node, cfg node.Config, file string, again func() (node.Config, error)) {
	if info, err := os.Stat(file); err != nil || info.Mode().IsRegular() {
		if cfg, err = again(); err != nil {
			n.ReloadFailed(err)
			return
		}
	}
	_ = n.Reload(cfg) // the node logs it
}
