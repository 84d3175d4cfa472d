// Package feature says which feature level a table or a change needs.
// Package fsm explains levels. It also has the rules of those below 8, for which a change and a document differ.
//
// A new field of the table needs one row in levels.go.
package feature

import (
	"iter"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A Feature is what one level adds.
type Feature struct {
	Level int
	// Name follows the words "this change uses".
	Name string

	// op is a kind of change that needs the level whatever it carries.
	op ipvs.Op
	// inDocument must also find a default that is spelled out, because older releases cannot decode its field.
	inDocument func(ipvs.Document) bool
	// inTable runs for each write, so it must not visit all services.
	inTable func(ipvs.Table) bool
	// inDrains is nil if drains have no part in the feature.
	inDrains func(ipvs.Drains) bool
}

// All yields the features, the newest first.
func All() iter.Seq[Feature] { return slices.Values(levels) }

// In reports whether a table or its drains use f.
func (f Feature) In(table ipvs.Table, drains ipvs.Drains) bool {
	return f.inTable(table) || f.inDrains != nil && f.inDrains(drains)
}

// OfDocument returns the level of the newest feature that doc has, or 0.
func OfDocument(doc ipvs.Document) int {
	for _, f := range levels {
		if f.inDocument(doc) {
			return f.Level
		}
	}
	return 0
}

// OfChanges returns the level of the newest feature that one of the changes has, or 0.
func OfChanges(changes []ipvs.Change) (level int) {
	for _, c := range changes {
		doc := carriedBy(c)
		for _, f := range levels {
			isOwnOp := f.op != "" && c.Op == f.op
			if isOwnOp || f.inDocument(doc) {
				level = max(level, f.Level)
			}
		}
	}
	return level
}

// carriedBy returns the values of c as a document. It ignores c.Op, as the decoder of an older release does.
func carriedBy(c ipvs.Change) ipvs.Document {
	doc := ipvs.Document{Sync: c.Sync, Timeouts: c.Timeouts, VIPs: c.VIPs, PersistentClients: c.PersistentClients}
	if c.Checks != nil {
		doc.Checks = *c.Checks
	}
	if c.Groups != nil {
		doc.Groups = *c.Groups
	}

	if c.Service != nil {
		doc.Services = append(doc.Services, *c.Service)
	}
	if c.Destination != nil {
		doc.Services = append(doc.Services, ipvs.Service{Key: c.Key, Destinations: []ipvs.Destination{*c.Destination}})
	}
	return doc
}
