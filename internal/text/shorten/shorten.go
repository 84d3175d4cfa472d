// Package shorten keeps lists and texts short for people.
package shorten

import (
	"fmt"
	"strings"
)

// Names returns the names of the first elements of list.
func Names[T any](list []T, most int, name func(T) string) (names []string) {
	for _, one := range list[:min(len(list), most)] {
		names = append(names, name(one))
	}
	return names
}

// Join names all elements of list.
func Join[T any](list []T, separator string, name func(T) string) string {
	return strings.Join(Names(list, len(list), name), separator)
}

// Sentence names the first elements of list: "a, b and 3 more".
func Sentence[T any](list []T, most int, name func(T) string) string {
	names := strings.Join(Names(list, most, name), ", ")
	if len(list) <= most {
		return names
	}
	return fmt.Sprintf("%s and %d more", names, len(list)-most)
}

// List joins the names of the first of total elements: "a, b, and 3 more".
func List(names []string, total int, separator string) string {
	if total <= len(names) {
		return strings.Join(names, separator)
	}
	return strings.Join(append(names[:len(names):len(names)], fmt.Sprintf("and %d more", total-len(names))), separator)
}

// AndMore describes count elements by the first: "a (and 3 more)".
func AndMore(first string, count int) string {
	if count <= 1 {
		return first
	}
	return fmt.Sprintf("%s (and %d more)", first, count-1)
}

// Of names an element as fmt.Sprint does.
func Of[T any](one T) string { return fmt.Sprint(one) }

// SomeOf lists as many elements as fit one line of status: "a, b (and 3 more)".
func SomeOf[T any](list []T) string {
	const most = 5
	return AndMore(strings.Join(Names(list, most, Of), ", "), len(list)-most+1)
}
