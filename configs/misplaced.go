package configs

import (
	"slices"
	"strings"
)

// maxRightPlaces limits the places that an error offers. A key such as port has many.
const maxRightPlaces = 3

// rightPlace returns the end of the error for a key that the mapping at path does not take: where either file has a key
// with that name, or "". It does not advise a move, because a word such as port may have been meant for something else.
func (f *file) rightPlace(path, name string) string {
	name = strings.ToLower(name)
	ofFile := ""
	found := topPlace(f.isTable).keysNamed(name)
	if len(found) == 0 {
		ofFile = map[bool]string{true: " of the agent's configuration", false: " of the table"}[f.isTable]
		found = topPlace(!f.isTable).keysNamed(name)
	}
	if len(found) == 0 {
		return ""
	}

	// Most such mistakes are a wrong indentation, so the nearest places come first.
	here := strings.Split(f.placeAt(path).path, ".")
	slices.SortStableFunc(found, func(a, b *place) int { return distance(here, a) - distance(here, b) })

	var parents []string
	for _, p := range found[:min(len(found), maxRightPlaces)] {
		if parent, isInner := strings.CutSuffix(p.path, "."+p.name); isInner {
			parents = append(parents, "under "+parent)
		} else {
			parents = append(parents, "at the top level")
		}
	}
	return "; " + found[0].name + " is a key " + strings.Join(parents, " and ") + ofFile
}

// slippedKey is rightPlace for a wrong entry of the mapping at path, if its name is rather a key with a wrong indentation.
func (f *file) slippedKey(path, name string) string {
	entry := f.placeAt(path).entry
	if entry == nil || !entry.isMapping {
		return ""
	}

	isOfEntry := len(entry.keysNamed(strings.ToLower(name))) > 0
	if !isOfEntry && topPlace(f.isTable).at(name) == nil {
		return ""
	}
	return f.rightPlace(joinPath(path, "NAME"), name)
}

// keysNamed returns the keys inside p whose paths end with name, which may be dotted.
func (p *place) keysNamed(name string) []*place {
	return slices.DeleteFunc(p.allKeys(), func(k *place) bool {
		return !strings.HasSuffix("."+strings.ReplaceAll(k.path, "[]", ""), "."+name)
	})
}

// placeAt returns the place at path, or the last one on the way there. A dot in a name can end the way.
func (f *file) placeAt(path string) *place {
	p := topPlace(f.isTable)
	for step := range strings.SplitSeq(path, ".") {
		name, _, isItem := strings.Cut(step, "[")
		next := p.at(name)
		if next != nil && isItem {
			next = next.item
		}
		if next == nil {
			break
		}
		p = next
	}
	return p
}

// distance is the number of steps out of the mapping here, and then into the one that has the key at to.
func distance(here []string, to *place) int {
	there := strings.Split(to.path, ".")
	there = there[:len(there)-1]

	shared := 0
	for shared < min(len(here), len(there)) && here[shared] == there[shared] {
		shared++
	}
	return len(here) + len(there) - 2*shared
}
