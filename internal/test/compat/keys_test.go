package compat_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/test/compat"
)

func parseConfig(data []byte) error { _, err := configs.Parse(data, "file"); return err }
func parseTable(data []byte) error  { _, err := configs.ParseTable(data, "file"); return err }

// TestCompatFactsOfKeys learns the keys from the parsers: their errors list what they accept.
func TestCompatFactsOfKeys(t *testing.T) {
	facts := compat.Facts{}
	addKeys(facts, parseConfig, "configuration ", "@")
	addKeys(facts, parseTable, "table ", "@")
	facts.Check(t, "keys.txt")
}

var (
	wantKeys  = regexp.MustCompile(`unknown key; want one of ([\w, ]*)`)
	wantWords = regexp.MustCompile(`is not one of \[(.*?)\]`)
)

// addKeys adds what parse accepts at path, which is the place of @ in file.
func addKeys(facts compat.Facts, parse func([]byte) error, path, file string) {
	with := func(value string) string { return strings.Replace(file, "@", value, 1) }
	try := func(value string) string { return fmt.Sprint(parse([]byte(with(value)))) }
	if strings.Count(file, "{")+strings.Count(file, "[") > 8 { // deeper than any key: the errors have other words now
		return
	}
	if !strings.Contains(try("true"), `, not "true"`) {
		facts.Add("%s: a value", path)
		if words := wantWords.FindStringSubmatch(try("x")); words != nil {
			for word := range strings.FieldsSeq(words[1]) {
				facts.Add("%s: may be %s", path, word)
			}
		}
	}
	if !strings.Contains(try("[x]"), ", not a list") {
		addKeys(facts, parse, path+"[]", with("[@]"))
	}
	problem := try("{x: x}")
	if keys := wantKeys.FindStringSubmatch(problem); keys != nil {
		facts.Add("%s: a mapping", path)
		for key := range strings.FieldsSeq(strings.ReplaceAll(keys[1], ",", "")) {
			addKeys(facts, parse, path+"."+key, with("{"+key+": @}"))
		}
	} else if !strings.Contains(problem, ", not a mapping") {
		addKeys(facts, parse, path+".NAME", with("{x: @}"))
	}
}

func TestCompatExampleFiles(t *testing.T) {
	compat.EachFile(t, "reference.yaml", func(t *testing.T, data []byte) { must(t, parseConfig(data)) })
	compat.EachFile(t, "table.example.yaml", func(t *testing.T, data []byte) { must(t, parseTable(data)) })
}
