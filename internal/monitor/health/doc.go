// Package health says in words how a cluster is: what is wrong, since when, and what to do about it.
//
// [Judge] is a pure function of what a node sees of the members and what they say of themselves. The
// node that is asked for /cluster applies it, so that every reader of that page, a command, a web page or
// a script, shows the same verdict. [CompareCopies] does the same for the copies of one key. [Risks] names what
// works today and is a danger, [VersionsOf] what the members run and how far they could go back.
package health
