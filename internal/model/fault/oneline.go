package fault

import (
	"errors"
	"fmt"
)

// OneLine returns the first of several errors, with a count of the others, or nil if there are none.
func OneLine(errs []error) error {
	if len(errs) < 2 {
		return errors.Join(errs...)
	}
	return fmt.Errorf("%w (and %d more)", errs[0], len(errs)-1)
}
