// Package lazy compiles regular expressions at their first use. A command needs few of the program's expressions, and
// compiling all of them would double the cost of its start.
package lazy

import (
	"regexp"
	"sync"
	"testing"
)

// A Regexp returns a compiled expression. It is safe for concurrent use.
type Regexp func() *regexp.Regexp

// MustCompile is regexp.MustCompile for a package's variable. In a test it compiles at once, so that an invalid
// expression fails the tests of its package even if none uses it.
func MustCompile(expression string) Regexp {
	compiled := sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(expression) })
	if testing.Testing() {
		compiled()
	}
	return compiled
}
