// Package doubts finds values in a valid configuration that probably do not mean what their author thinks.
package doubts

// A Doubt is about one key. It never makes a configuration invalid.
type Doubt struct {
	Key     string // such as hooks.active
	Message string // without a command's arguments, which may be secret
	Remedy  string
}
