package disk

import "os"

// BeforeSync is called with each file or directory that this package is about to sync. Only the
// simulation of power failures replaces it, before it opens a store.
var BeforeSync = func(*os.File) {}
