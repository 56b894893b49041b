package terms

import (
	"errors"
	"regexp"
	"regexp/syntax"
)

// A short expression can need hundreds of megabytes, because package regexp writes out counted
// repetitions. This file measures an expression in elements before it is compiled. An element
// costs about as much memory as one instruction of the compiled program.
const (
	maxElements = 10_000

	// A class such as \pL is a table of hundreds of ranges, which its repetitions share.
	rangesPerElement = 8
)

var errTooLarge = errors.New("it expands to more than the limit of 10,000 elements; " +
	"lower the counts in braces, or use * or + instead")

// compileBounded is [regexp.Compile] for an expression of at most maxElements.
func compileBounded(expression string) (regex *regexp.Regexp, elements int, err error) {
	tree, err := parseBounded(expression)
	if err != nil {
		return nil, 0, err
	}

	// A query uses no captures, but each instruction would reserve room for all of them.
	if tree.MaxCap() > 0 {
		expression = withoutCaptures(expression)
		tree, err = syntax.Parse(expression, syntax.Perl)
		if err != nil {
			return nil, 0, err
		}
	}

	elements = max(1, countInstructions(tree)+countRanges(tree)/rangesPerElement)
	if elements > maxElements {
		return nil, 0, errTooLarge
	}

	// If an expression starts with ^, package regexp builds a second program, which copies a
	// class for each repetition. An empty group prevents that, and changes no match.
	regex, err = regexp.Compile("()" + expression)
	return regex, elements, err
}

// countInstructions estimates the length of the program. The parser limits the product of nested
// counts to 1,000, but does not look inside a {0}. Neither does this function, so the result cannot
// overflow.
func countInstructions(node *syntax.Regexp) int {
	if node.Op == syntax.OpRepeat && node.Max == 0 {
		return 1
	}

	inner := 0
	for _, child := range node.Sub {
		inner += countInstructions(child)
	}

	switch node.Op {
	case syntax.OpLiteral:
		return len(node.Rune)
	case syntax.OpConcat:
		return inner
	case syntax.OpAlternate:
		return inner + len(node.Sub) - 1
	case syntax.OpRepeat:
		repetitions := max(node.Min, node.Max, 1)
		optional := repetitions - node.Min
		return repetitions*inner + optional
	default:
		return inner + 1
	}
}

// countRanges returns the number of ranges in all character classes.
func countRanges(node *syntax.Regexp) int {
	if node.Op == syntax.OpCharClass {
		return len(node.Rune) / 2
	}

	ranges := 0
	for _, child := range node.Sub {
		ranges += countRanges(child)
	}
	return ranges
}
