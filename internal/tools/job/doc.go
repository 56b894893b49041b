// Package job contains what load, export, import, backup and restore share: the retry loop and the progress of a
// [Runner], and the [Position] from which an interrupted job continues. [StrictFirst] is the rule by which all
// commands list while members are down.
//
// A job that succeeds has done all that it was asked, on the intended cluster, and nothing else. A job that is
// interrupted and continued gives the result of one whole run, or fails.
package job
