// Package sector tells a bad sector from a disk fault that passes.
//
// Both cause the same I/O error, but they need opposite reactions. The data in a bad sector must be
// discarded, so that other replicas can replace it. A network volume can instead fail all reads for a
// minute, under all nodes at once, and return undamaged.
//
// A reader that gets an I/O error therefore lets a [Tracker] read the page again, with one of three
// results:
//
//	nil             The page is readable now.
//	ErrUnreadable   The reader must fail, and must neither change nor conclude anything.
//	ErrBad          The reader may treat the page as corrupt.
//
// A trial is a failed read of the page, together with successful reads of other files. After
// consecutive trials for at least two minutes, a survey reads the whole file. If at most MaxBadPages
// fail, those pages are bad, and each reader confirms that with two trials without a delay. If more
// pages fail, none is bad, and the trials start again. A page that fails later needs its own trials.
//
//	read.go      the functions for readers
//	tracker.go   the pages that have failed, and their trials
//	control.go   the test of the rest of the disk
//	survey.go    the test of the rest of the file
package sector
