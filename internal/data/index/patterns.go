package index

import (
	"sync"

	"cartwheel/internal/data/index/terms"
)

// maxCachedPatterns is small, because a compiled pattern can take about a megabyte.
const maxCachedPatterns = 8

// patternCache keeps compiled patterns, so that a member does not compile a query's pattern for each
// page. A full cache evicts an arbitrary pattern. The zero value is ready for use.
type patternCache struct {
	mu       sync.Mutex
	patterns map[string]*terms.Pattern
}

// decode is like terms.DecodePattern.
func (c *patternCache) decode(encoded string) (*terms.Pattern, error) {
	c.mu.Lock()
	p := c.patterns[encoded]
	c.mu.Unlock()
	if p != nil {
		return p, nil
	}

	p, err := terms.DecodePattern(encoded)
	if err == nil {
		c.put(encoded, p)
	}
	return p, err
}

func (c *patternCache) put(encoded string, p *terms.Pattern) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.patterns == nil {
		c.patterns = map[string]*terms.Pattern{}
	}
	for victim := range c.patterns {
		if len(c.patterns) < maxCachedPatterns {
			break
		}
		delete(c.patterns, victim)
	}
	c.patterns[encoded] = p
}
