package connect

import (
	"fmt"
	"slices"
	"strings"

	"cartwheel/internal/base/typo"
	"cartwheel/internal/cli/config"
)

// endpointGuesses are the names, without config.Prefix, that other tools give to a server's address.
var endpointGuesses = []string{
	"URL", "URLS", "URI", "API_URL", "BASE_URL", "ENDPOINT_URL", "SERVER_URL",
	"ADDR", "ADDRESS", "HTTP_ADDR", "HOST", "HOSTS", "PORT", "SERVER", "SERVERS",
}

// endpointAdvice returns a warning for each variable that seems meant to replace the default endpoint.
// It never repeats a value, because a URL may contain a password.
func endpointAdvice(environment []string) (warnings []string) {
	for _, variable := range environment {
		name, value, _ := strings.Cut(variable, "=")
		if isEndpointGuess(name, value) && !isDefaultAddress(value) {
			warnings = append(warnings, fmt.Sprintf("%s has no effect, so this command uses the default address; set %s, or pass --endpoint",
				name, config.EndpointVariable))
		}
	}
	return warnings
}

func isEndpointGuess(name, value string) bool {
	short, hasPrefix := strings.CutPrefix(name, config.Prefix)
	// Kubernetes sets CARTWHEEL_PORT=tcp://... if a service is named cartwheel.
	isServiceLink := short == "PORT" && strings.Contains(value, "://")
	if !hasPrefix || isServiceLink {
		return false
	}
	return slices.Contains(endpointGuesses, short) || typo.Closest(short, []string{"ENDPOINT"}) != ""
}

// isDefaultAddress reports whether a URL, a host or a port agrees with the default endpoint.
func isDefaultAddress(value string) bool {
	if _, rest, hasScheme := strings.Cut(value, "://"); hasScheme {
		value = rest
	}
	address, _, _ := strings.Cut(value, "/")
	return slices.Contains([]string{"", "8098", "127.0.0.1", "127.0.0.1:8098", "localhost", "localhost:8098"}, address)
}
