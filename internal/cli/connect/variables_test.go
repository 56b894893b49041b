package connect_test

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"cartwheel/internal/cli/config"
	"cartwheel/internal/cli/connect"
	"cartwheel/internal/cli/exit"
)

// The test sends no request, because a real node may listen on the default address.
func TestGuessedVariablesAreRefused(t *testing.T) {
	for _, row := range []struct{ variables, flag, want string }{
		{"URL=https://ann:secret@db", "", "URL"},
		{"HOST=secret", "", "HOST"},
		{"PORT=9098", "", "PORT"},
		{"ENDPOINTS=a,b", "", "ENDPOINTS"},
		{"URL=db ENDPOINT=db", "", ""},
		{"URL=db", "--endpoint=db", ""},
		{"URL=http://localhost:8098/v1 HOST= PORT=8098", "", ""},
		{"TOKEN=secret FENCE=1 NAME=n1 ALLOW_HOST=db", "", ""},
		{"PORT=tcp://db:80 SERVICE_HOST=db SERVICE_PORT=80 PORT_80_TCP_ADDR=db HTTP_PORT=tcp://db:80", "", ""},
	} {
		t.Run(row.variables+row.flag, func(t *testing.T) {
			t.Setenv(config.EndpointVariable, "")
			for variable := range strings.FieldsSeq(row.variables) {
				name, value, _ := strings.Cut(variable, "=")
				t.Setenv(config.Prefix+name, value)
			}

			cmd := &cobra.Command{}
			remote := connect.NewRemote(cmd.Flags(), func(text string) { t.Errorf("a warning: %s", text) })
			if err := cmd.ParseFlags(strings.Fields(row.flag)); err != nil {
				t.Fatal(err)
			}
			if err := remote.Prepare(cmd); err != nil {
				t.Fatalf("a command that does not connect got %v", err)
			}

			var message strings.Builder
			_, err := remote.ClientConfig()
			code := exit.Report(&message, err)
			name, _, _ := strings.Cut(strings.TrimPrefix(message.String(), "cartwheel: "+config.Prefix), " ")
			if name != row.want || (code == exit.Usage) != (row.want != "") || strings.Contains(message.String(), "secret") {
				t.Errorf("the exit code is %d, and the message is %q", code, message.String())
			}
		})
	}
}
