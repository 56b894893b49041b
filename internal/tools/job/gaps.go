package job

import (
	"errors"
	"fmt"
	"iter"
	"strconv"
	"strings"

	"cartwheel/client"
)

// StrictFirst calls read without the option Partial. If that call fails because it could miss writes,
// StrictFirst calls read again with the option. An outage of most owners therefore remains a failure,
// which a job can wait out.
func StrictFirst(read func(isPartial bool) error) error {
	err := read(false)
	if errors.Is(err, client.ErrMayMissWrites) {
		return read(true)
	}
	return err
}

// StrictFirstList is [StrictFirst] for a list whose elements cannot be taken back, for example because they
// are printed. It yields at most limit elements, unless limit is 0.
//
// nameOf returns the name by which the list is sorted. It is nil if the list has no order. Such a list
// can only be repeated before its first element, and otherwise fails.
func StrictFirstList[T any](limit int, nameOf func(T) string, list func(isPartial bool) iter.Seq2[T, error]) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		var last T
		var count int
		var failure error

		failure = StrictFirst(func(isPartial bool) error {
			isRepeat := count > 0
			if isRepeat && nameOf == nil {
				return failure
			}

			for element, err := range list(isPartial) {
				if err != nil {
					failure = err
					return err
				}
				if isRepeat && (nameOf(element) <= nameOf(last) || count == limit) {
					continue
				}

				last = element
				count++
				if !yield(element, nil) {
					return nil
				}
			}
			return nil
		})

		if failure != nil {
			var none T
			yield(none, failure)
		}
	}
}

// ReadDespiteGaps is like [StrictFirst], but returns no error for gaps. It keeps them for [Runner.Gaps].
func (r *Runner) ReadDespiteGaps(read func(isPartial bool) error) error {
	err := StrictFirst(read)
	if gaps, ok := errors.AsType[*client.PartialError](err); ok {
		r.gaps.Store(gaps)
		return nil
	}
	return err
}

// Gaps returns a [*client.PartialError] if any call of [Runner.ReadDespiteGaps] has had gaps, and otherwise nil.
func (r *Runner) Gaps() error {
	if gaps := r.gaps.Load(); gaps != nil {
		return gaps
	}
	return nil
}

// DescribeGaps returns one line for all partitions that share a reason. The gaps must be sorted by partition.
func DescribeGaps(gaps []client.Gap) (lines []string) {
	var reasons []string
	partitions := map[string][]int{}
	for _, gap := range gaps {
		if partitions[gap.Reason] == nil {
			reasons = append(reasons, gap.Reason)
		}
		partitions[gap.Reason] = append(partitions[gap.Reason], gap.Partition)
	}

	for _, reason := range reasons {
		switch numbers := partitions[reason]; {
		case numbers[0] == client.AnyPartition:
			lines = append(lines, "gap: "+reason)
		case len(numbers) == 1:
			lines = append(lines, fmt.Sprintf("gap in partition %d: %s", numbers[0], reason))
		default:
			lines = append(lines, fmt.Sprintf("gap in partitions %s: %s", formatRanges(numbers), reason))
		}
	}
	return lines
}

// formatRanges joins sorted numbers, and writes three or more consecutive numbers as a range: "0-5,
// 7, 8".
func formatRanges(numbers []int) string {
	var parts []string
	for len(numbers) > 0 {
		n := 1
		for n < len(numbers) && numbers[n] == numbers[0]+n {
			n++
		}
		if n < 3 {
			parts, numbers = append(parts, strconv.Itoa(numbers[0])), numbers[1:]
		} else {
			parts, numbers = append(parts, fmt.Sprintf("%d-%d", numbers[0], numbers[n-1])), numbers[n:]
		}
	}
	return strings.Join(parts, ", ")
}
