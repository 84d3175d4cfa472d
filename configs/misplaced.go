package configs

import (
	"slices"
	"strings"
)

// maxRightPlaces limits the places that an error offers. A key such as port has many.
const maxRightPlaces = 3

// rightPlace says where the key with that name belongs, which the mapping at path does not take. It returns "" if neither
// file has such a key. The name may be dotted, as the manual writes it.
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
	here := strings.Split(f.placeName(path), ".")
	slices.SortStableFunc(found, func(a, b *place) int { return distance(here, a) - distance(here, b) })

	var parents []string
	for _, p := range found[:min(len(found), maxRightPlaces)] {
		if parent, isInner := strings.CutSuffix(p.path, "."+p.name); isInner {
			parents = append(parents, "under "+parent)
		} else {
			parents = append(parents, "at the top level")
		}
	}
	return found[0].name + " belongs " + strings.Join(parents, " or ") + ofFile
}

// hintForEntry returns the end of an error in the entry with that name, if the name is rather a key.
func (f *file) hintForEntry(path, name string) string {
	right := f.rightPlace(joinPath(path, "NAME"), name)
	if right == "" {
		return ""
	}
	return "; if you mean the key, " + right
}

// keysNamed returns the keys inside p whose paths end with name.
func (p *place) keysNamed(name string) []*place {
	return slices.DeleteFunc(p.allKeys(), func(k *place) bool {
		return !strings.HasSuffix("."+strings.ReplaceAll(k.path, "[]", ""), "."+name)
	})
}

// placeName returns the path of the place at path, or of the last one on the way there. A dot in a name can end the way.
func (f *file) placeName(path string) string {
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
	return p.path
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
