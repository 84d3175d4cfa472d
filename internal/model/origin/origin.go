// Package origin carries who asked for an operation, and why, from a command to the parts that report it.
package origin

import (
	"cmp"
	"context"
	"strings"
)

// An Origin is text for people. It grants nothing.
type Origin struct {
	By     string // empty: not known
	Reason string // empty: none was given
}

type key struct{}

// With returns a context that carries o.
func With(ctx context.Context, o Origin) context.Context { return context.WithValue(ctx, key{}, o) }

// Of returns what ctx carries, or the zero Origin.
func Of(ctx context.Context) Origin {
	o, _ := ctx.Value(key{}).(Origin)
	return o
}

// Did returns a sentence such as "anna drained d1: new kernel". Only the reason follows a colon.
func (o Origin) Did(what string) string {
	who := strings.ReplaceAll(cmp.Or(o.By, "an operator"), ": ", " ")
	if o.Reason != "" {
		what += ": " + o.Reason
	}
	return who + " " + what
}
