// Package report presents the result of a benchmark run: as text for a terminal ([Table]), as one HTML page ([HTML]),
// and as the page's charts in PNG files ([PNG]). [Conclude] computes the advice with which the text ends and the page begins.
//
// # The conclusion
//
// Configurations are ranked by the mean latency of all operations while no fault was in force. The recommended one is the
// fastest that had enough samples and no stale read in any probe. The conclusion states only what the run has measured,
// with one exception: it warns that sloppy quorums can be stale, as docs/concepts/consistency.md does.
//
// # The page
//
// The page is a single file without scripts, and its Content-Security-Policy forbids all requests. Charts are SVG whose
// colours are CSS variables, so they suit light screens, dark screens and paper. Each chart has a text description, its
// values are also in a table, and no information depends on colour alone.
//
// Configurations that form a full matrix of R and W are drawn as heat maps, and two or more others as bars. The page draws
// at most 12 timelines and 12 staleness curves, and says how many it left out. A missing value is printed as a dash.
//
// A chart is a list of areas, lines and texts. The page writes these shapes as SVG, and [PNG] rasterizes them with the Go
// fonts.
//
// No function changes the run, so several may use one run at the same time.
package report
