// Package slowlinks tests in virtual time that large objects cross slow links between complete nodes. Each transfer takes
// longer than the time limit for a small object.
package slowlinks
