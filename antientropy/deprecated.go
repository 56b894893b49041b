package antientropy

// Keeper is the former name of [Manager].
//
// Deprecated: Use Manager.
type Keeper = Manager

// `Stray` is the former name of [Misplaced].
//
// Deprecated: Use Misplaced.
type Stray = Misplaced
