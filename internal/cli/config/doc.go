// Package config reads what operators say. A node's configuration comes from flags of "cartwheel serve", environment
// variables, and a YAML file. Properties of buckets and types come from arguments of "cartwheel props" and "cartwheel
// type".
//
// # Model
//
// Every setting is a flag. A variable CARTWHEEL_NAME and a key of the file mean the flag of that name; a flag beats the
// environment, the environment beats the file. [Read] folds the three together, [Check] judges a file alone, and
// [Example] writes one.
//
// # Promises
//
// All mistakes are named at once, each with its variable, or with file and line, and with what to write instead. A text
// stays what somebody wrote, also where YAML would make a number or a truth of it. A name that is nearly that of a
// setting is refused, as a node that went without it might still say that it is ready.
//
// # Concurrency
//
// No state is kept between calls.
package config
