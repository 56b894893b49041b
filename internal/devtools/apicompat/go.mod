module cartwheel/internal/devtools/apicompat

go 1.27.0

require (
	cartwheel v0.0.0
	golang.org/x/exp v0.0.0-20261211212107-2c960c75c82f
)

require golang.org/x/tools v0.54.0 // indirect

replace cartwheel => ../../..
