package connect

import (
	"errors"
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

// checkEndpointGuesses returns an error for each variable that seems meant to replace the default endpoint, because the
// command would act on another cluster than the user means. It never repeats a value, because a URL may contain a password.
func checkEndpointGuesses(environment []string) error {
	var errs []error
	for _, variable := range environment {
		name, value, _ := strings.Cut(variable, "=")
		if isEndpointGuess(name, value) && !isDefaultAddress(value) {
			errs = append(errs, fmt.Errorf("%s does not select a cluster; set %s, or pass --endpoint", name, config.EndpointVariable))
		}
	}
	return errors.Join(errs...)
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
