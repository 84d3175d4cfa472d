package reply

import (
	"fmt"
	"strings"
)

// maxNamed is the number of items that one line of status names.
const maxNamed = 5

// AndMore appends the number of remaining items to the first of count items.
func AndMore(first string, count int) string {
	if count == 1 {
		return first
	}
	return fmt.Sprintf("%s (and %d more)", first, count-1)
}

// SomeOf lists the first few elements of list.
func SomeOf[T any](list []T) string {
	var names []string
	for _, one := range list[:min(len(list), maxNamed)] {
		names = append(names, fmt.Sprint(one))
	}
	return AndMore(strings.Join(names, ", "), max(1, len(list)-maxNamed+1))
}
