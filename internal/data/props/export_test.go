package props

// HiddenTwins lets the tests of package props_test find each property that needs a capability.
var HiddenTwins = hiddenTwins
