// Package config parses what operators configure. A node's configuration comes from the flags of
// "cartwheel serve", environment variables and a YAML file. The properties of buckets and bucket
// types come from the arguments of "cartwheel props" and "cartwheel type".
//
// Every setting is a flag. The variable CARTWHEEL_NAME and a key in the file both set the flag with
// that name. A flag overrides the environment, and the environment overrides the file. [Read]
// combines the three sources, [Check] validates a file on its own, and [Example] generates a file.
//
// Errors are reported together, each with its variable or its file and line, and with the expected
// value. A value is kept exactly as it was written, even if YAML would convert it to a number or a
// boolean. A name that looks like a misspelled setting is an error, because a node without the
// intended setting might still report that it is ready.
//
// The package keeps no state between calls.
package config
