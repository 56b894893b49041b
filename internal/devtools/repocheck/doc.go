// Package repocheck checks three things that the compiler does not: that imports follow the layers of the
// architecture, that documents and comments refer only to pages, headings, tests, files and measurements
// that exist, and that expiry has one source of time. TestRepository runs the checks on this module.
//
// [Load] parses every Go file, regardless of platform and build tags, and reads the documents and scripts.
// Each check is a pure function that takes the resulting [Tree] and returns one message per problem. The
// import rules are in rules.go. They cover groups of packages, so a new package in an existing group needs
// no new rule.
package repocheck
