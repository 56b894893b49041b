package devcmd

import "os"

const containerWarning = `warning: dev listens only on 127.0.0.1 inside this container, so a published port cannot reach it. ` +
	`To publish a port with -p 127.0.0.1:8098:8098, ` +
	`run "serve --name a --data /data --http 0.0.0.0:8098 --insecure" instead; see docs/operate/containers.md`

// isContainerCommand reports whether this process is the command of a container, or a child of its init process. A developer who
// works inside a container can reach dev, and needs no warning.
func isContainerCommand() bool {
	if os.Getpid() != 1 && os.Getppid() != 1 {
		return false
	}

	// Docker, Podman and Kubernetes each leave their own mark.
	for _, mark := range []string{"/.dockerenv", "/run/.containerenv"} {
		if _, err := os.Stat(mark); err == nil {
			return true
		}
	}
	return os.Getenv("KUBERNETES_SERVICE_HOST") != ""
}
