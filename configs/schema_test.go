package configs

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"go.yaml.in/yaml/v4"

	"github.com/ipvs-ha/ipvs-ha/internal/text/source"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A language is one kind of file, with its two judges.
type language struct {
	schema *jsonschema.Schema
	parse  func(text string) error
	base   string // the required keys
}

func languages(t *testing.T) (table, config language) {
	t.Helper()
	compile := func(text []byte) *jsonschema.Schema {
		doc, err := jsonschema.UnmarshalJSON(bytes.NewReader(text))
		compiler := jsonschema.NewCompiler()
		if err = errors.Join(err, compiler.AddResource("schema.json", doc)); err != nil {
			t.Fatal(err)
		}
		s, err := compiler.Compile("schema.json") // also checks it against draft 7
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	table = language{compile(TableSchema()), func(s string) error { _, err := ParseTable([]byte(s), "file"); return err }, "services: []"}
	config = language{compile(ConfigSchema()), func(s string) error { _, err := ParseForHost([]byte(s), "file", "d1"); return err }, "cluster: {name: lb, address: 10.9.0.11, expect: 1}"}
	return table, config
}

// validate judges YAML by the schema. With complete, it first adds the required keys that are missing.
func (l language) validate(text string, complete bool) error {
	var doc, base map[string]any
	if err := errors.Join(yaml.Unmarshal([]byte(text), &doc), yaml.Unmarshal([]byte(l.base), &base)); err != nil {
		return err
	}
	if complete {
		addMissing(doc, base)
	}
	data, err := json.Marshal(doc)
	if err != nil {
		return err
	}
	value, err := jsonschema.UnmarshalJSON(bytes.NewReader(data))
	return errors.Join(err, l.schema.Validate(value))
}

func addMissing(to, from map[string]any) {
	for name, value := range from {
		inner, isMapping := to[name].(map[string]any)
		if more, ok := value.(map[string]any); ok && isMapping {
			addMissing(inner, more)
		} else if _, has := to[name]; !has {
			to[name] = value
		}
	}
}

func readAll(t *testing.T, pattern string) map[string]string {
	t.Helper()
	files, _ := filepath.Glob(pattern)
	if len(files) == 0 {
		t.Fatalf("no files %s", pattern)
	}
	all := map[string]string{}
	for _, name := range files {
		data, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		all[name] = string(data)
	}
	return all
}

func TestSchemasAcceptTheExamples(t *testing.T) {
	table, config := languages(t)
	whole := func(name, text string) {
		l, forms := config, []string{text}
		if !IsConfig([]byte(text)) {
			l = table
			doc, err := ParseTable([]byte(text), name)
			printed, err2 := FormatTable(doc, "json")
			if err = errors.Join(err, err2); err != nil {
				t.Errorf("%s: %v", name, err)
			}
			forms = append(forms, string(printed))
		}
		for _, form := range forms {
			if err := l.validate(form, false); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
	for _, pattern := range []string{"*.yaml", "../internal/test/compat/testdata/*/*.yaml"} {
		for name, text := range readAll(t, pattern) {
			whole(name, text)
		}
	}
	// The importer's output: a table, the configurations, and notes after a bare separator.
	for name, text := range readAll(t, "../internal/importer/keepalived/testdata/*.golden") {
		files, _, _ := strings.Cut(text, "\n---\n")
		for _, part := range regexp.MustCompile(`(?m)^--- #.*\n`).Split(files, -1) {
			whole(name, part)
		}
	}
	// The manual has parts of files, and YAML for other programs.
	known, blocks := slices.Concat(names(new(Config).keys()), names(tableKeys(new(ipvs.Document)))), 0
	pages := readAll(t, "../docs/*.md")
	maps.Copy(pages, readAll(t, "../docs/reference/*.md"))
	for name, text := range pages {
		for _, block := range regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllStringSubmatch(text, -1) {
			if !slices.ContainsFunc(topKeys([]byte(block[1])), func(key string) bool { return slices.Contains(known, key) }) {
				continue
			}
			blocks++
			if asTable, asConfig := table.validate(block[1], true), config.validate(block[1], true); asTable != nil && asConfig != nil {
				t.Errorf("%s:\n%s\nas a table: %v\nas a configuration: %v", name, block[1], asTable, asConfig)
			}
		}
	}
	if blocks < 27 {
		t.Errorf("found only %d examples in the manual", blocks)
	}
}

func TestSchemasAgreeWithTheParsers(t *testing.T) {
	table, config := languages(t)
	service := func(s string) string { return `services: [{service: "tcp://10.9.0.100:80", ` + s + `}]` }
	agent := func(s string) string { return config.base + "\n" + s }
	for _, c := range []struct {
		language
		valid bool
		files []string
	}{
		{table, true, []string{
			"vips: [10.9.0.100]\n" + service(`destinations: [10.9.0.21, {address: 10.9.0.22}]`),
			`Services: [{SERVICE: "TCP://10.9.0.100:80", Scheduler: WRR, vip: "no", destinations: [{Address: 10.9.0.21, forward: NAT, weight: "2"}]}]`,
			"x-server: &s {forward: nat}\n" + service(`destinations: [{<<: *s, address: 10.9.0.21}]`),
			service(`persistence: {timeout: 1d12h}, scheduler: sh, flags: [SH_PORT], name: 80`),
			"timeouts: {tcp: 5 min, udp: 300}\nservices: []",
		}},
		{table, false, []string{
			"service: []", "services: {}", "services:", "services: [{name: web}]", "services: [10.9.0.100]", `services: [{service: "10.9.0.100:80"}]`,
			"vips: none\nservices: []", "vips: [{network: inside}]\nservices: []", "checks: {web: {htp: {}}}\nservices: []",
			"checks: {web: {http: {}, interval: 2}}\nservices: []", "checks: {web: {http: {}, interval: 2 fortnights}}\nservices: []",
			service("sheduler: rr"), service("scheduler: round-robin"), service("flags: [one]"), service("vip: maybe"), service("checks: tcp"),
			service("health: {fail_open: 50}"), service("destinations: [{address: 10.9.0.21, weight: -1}]"),
			service("destinations: [{address: 10.9.0.21, weight: 1.5}]"), service("destinations: [{address: 10.9.0.21, forward: direct}]"),
		}},
		{config, true, []string{
			agent("vip: {interface: eth0, fence: false}"), agent("hooks: {active: [[/bin/a], [/bin/b, 1]], standby: [/bin/c]}"),
			agent("mail: {to: a@example.org, server: localhost, events: Roles}"), "CLUSTER: {Name: lb, address: 10.9.0.11, expect: 1, failback: no}",
		}},
		{config, false, []string{
			"node: d1", "cluster: {name: lb, expect: 1}", "cluster: {name: lb, address: 10.9.0.11, expect: 8}",
			agent("role: master"), agent("vip: {interfce: eth0}"), agent("vip: eth0"), agent("track: [{proces: haproxy}]"), agent("track: [haproxy]"),
			agent("hooks: {active: /bin/true}"), agent("notify: [{url: 'http://a.example', format: teams}]"),
			agent("mail: {to: a@example.org, server: localhost, events: [all]}"),
		}},
	} {
		for _, text := range c.files {
			if parser, schema := c.parse(text), c.validate(text, false); (parser == nil) != c.valid || (schema == nil) != c.valid {
				t.Errorf("%s\nwant valid: %t\nparser: %v\nschema: %v", text, c.valid, parser, schema)
			}
		}
	}
}

// TestSchemasHaveEveryKey learns keys and words from the parsers' errors, which the schemas do not use.
func TestSchemasHaveEveryKey(t *testing.T) {
	table, config := languages(t)
	if places := table.explore(t, "", "@") + config.explore(t, "", "@"); places < 250 {
		t.Errorf("found only %d places for values", places)
	}
}

var (
	offeredKeys = regexp.MustCompile(`unknown key; want one of ([\w, ]*)`)
	offeredWord = regexp.MustCompile(`[a-z][\w-]*`)
	spellings   = []string{"1", `"1"`, "1.0", "0", "0x10", `"0x10"`, "false", "On", `"no"`, "2s", "1 Min", "1d", "10%", "MAIN", "nat", "ops", "10.9.0.1", `"udp://10.9.0.1:53"`}
)

// siblings has the keys without which an element of a list is refused.
var siblings = map[string]string{
	"services[0]": `service: "tcp://10.9.0.100:80"`, "services[0].destinations[0]": "address: 10.9.0.21", "vips[0]": "address: 10.9.0.100",
	"vips[0].routes[0]": "to: default", "vips[0].rules[0]": "table: 1",
}

// explore checks that the schema accepts at path, the place of @ in file, what the parser does. It returns the
// number of places that it has visited.
func (l language) explore(t *testing.T, path, file string) (places int) {
	if path == "mail.password_file" { // all its errors have one text, which hides a password
		return 1
	}
	if strings.Count(file, "{")+strings.Count(file, "[") > 8 {
		t.Fatalf("%s is deeper than any key; do the errors have other words now?", path)
	}
	with := func(value string) string { return strings.Replace(file, "@", value, 1) }
	refusal := func(value string) (reasons string) {
		if joined, ok := l.parse(with(value)).(interface{ Unwrap() []error }); ok {
			for _, err := range joined.Unwrap() {
				if e, ok := errors.AsType[*source.Error](err); ok && (strings.HasPrefix(e.Path, path) || e.Path == "") {
					reasons += e.Reason + "\n"
				}
			}
		}
		return reasons
	}
	accepts := func(value string) bool { return l.validate(with(value), true) == nil }
	if !accepts("zzz") && path != "" { // otherwise the schema takes any value
		reasons := refusal("zzz")
		for _, value := range slices.Concat(offeredWord.FindAllString(reasons, -1), spellings) {
			// Where zzz passes, another mistake in the file hides the rules for this value.
			if reasons != "" && refusal(value) == "" && !accepts(value) {
				t.Errorf("%s: the parser takes %s, and the schema does not: %v", path, value, l.validate(with(value), true))
			}
		}
		if reasons == "" && !slices.ContainsFunc(append([]string{"udp"}, spellings...), accepts) {
			t.Errorf("%s: the schema takes no value", path)
		}
	}
	if !strings.Contains(refusal("[x]"), ", not a list") {
		places += l.explore(t, path+"[0]", with("[@]"))
	}
	sibling := siblings[strings.TrimPrefix(path, "groups.x.")]
	reasons := refusal("{zzz: x}")
	if keys := offeredKeys.FindStringSubmatch(reasons); keys != nil {
		if accepts("{zzz: x, " + sibling + "}") {
			t.Errorf("%s: the schema takes an unknown key", path)
		}
		for key := range strings.FieldsSeq(strings.ReplaceAll(keys[1], ",", "")) {
			others := sibling
			if strings.HasPrefix(sibling, key+":") {
				others = ""
			}
			inner := with("{" + key + ": @, " + others + "}")
			if err := l.validate(strings.Replace(inner, "@", "x", 1), true); strings.Contains(fmt.Sprint(err), "additional properties") {
				t.Errorf("%s: the schema lacks the key %s", path, key)
			}
			places += l.explore(t, joinPath(path, key), inner)
		}
	} else if !strings.Contains(reasons, ", not a mapping") {
		places += l.explore(t, path+".x", with("{x: @}"))
	}
	return places + 1
}

func TestSchemasDescribeEveryKey(t *testing.T) {
	for _, text := range [][]byte{TableSchema(), ConfigSchema()} {
		var s struct {
			Definitions map[string]struct{ Description string }
		}
		if err := json.Unmarshal(text, &s); err != nil {
			t.Fatal(err)
		}
		for path, d := range s.Definitions {
			if d.Description == "" {
				t.Errorf("the key %s has no description; give its row a meaning", path)
			}
		}
	}
}
