package keepalived_test

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/importer/keepalived"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// An operator imports a file, reads one note, and edits what the note names.
type operator struct {
	t       *testing.T
	file    string // a semicolon ends a line, and SCRIPT is the path of script
	script  string
	dir     string
	options keepalived.Options

	note   *keepalived.Note
	quotes *strings.Replacer // $1 and so on are the groups of the note's pattern; $YAML and $TABLE are its fields

	im       *keepalived.Import
	table    mapping
	configs  []mapping
	repeated bool // the import has run again
}

type mapping = map[string]any

// A step is one thing that an operator does.
type step func(*operator)

// newOperator imports the file of c, and finds its note.
func newOperator(t *testing.T, c noteCase) *operator {
	t.Helper()
	o := &operator{t: t, file: c.file, script: c.script, dir: t.TempDir(), options: keepalived.Options{Files: keepalived.Disk{}, Host: c.on}}
	if c.peer {
		withPeer(o)
	}
	o.convert()

	if o.note = o.find(c.note); o.note == nil {
		t.Fatalf("no such note in\n%s", render(t, o.im))
	}

	pairs := []string{"$YAML", o.note.YAML, "$TABLE", o.note.Table}
	for i, quote := range regexp.MustCompile(c.note).FindStringSubmatch(o.note.Reason) {
		pairs = append(pairs, fmt.Sprint("$", i), quote)
	}
	o.quotes = strings.NewReplacer(pairs...)
	return o
}

// withPeer lets the import run on 10.9.0.11, with --peer.
func withPeer(o *operator) {
	o.options.Host = machine("10.9.0.11")
	o.options.Pair = &keepalived.Pair{Peer: netip.MustParseAddr("10.9.0.12"), Own: o.options.Host.Addresses[:1]}
}

func (o *operator) must(err error) {
	o.t.Helper()
	if err != nil {
		o.t.Fatal(err)
	}
}

func (o *operator) convert() {
	o.t.Helper()
	script := filepath.Join(o.dir, "script")
	o.must(os.WriteFile(script, []byte(o.script), 0o600))
	for i := range strings.Count(o.file, "SCRIPT.") {
		o.must(os.WriteFile(fmt.Sprint(script, ".", i), []byte(o.script), 0o600))
	}

	im, err := keepalived.Read([]byte(strings.NewReplacer(";", "\n", "SCRIPT", script).Replace(o.file)), "keepalived.conf", o.options)
	o.must(err)
	table, err := configs.FormatTable(im.Document, "yaml")
	o.must(err)

	addresses := strings.NewReplacer("ADDRESS-OF-THIS-HOST", "10.9.0.201", "ADDRESS-OF-THE-OTHER-HOST", "10.9.0.202",
		"ADDRESS-OF-THE-WITNESS", "10.9.0.203", "ADDRESS-OF-lb", "10.9.0.20")
	o.im, o.table, o.configs = im, o.parse(string(table)), nil
	for _, n := range im.Nodes {
		o.configs = append(o.configs, o.parse(addresses.Replace(n.YAML)+"node: lb\n"))
	}
}

func (o *operator) find(pattern string) *keepalived.Note {
	matches := regexp.MustCompile(pattern).MatchString
	for _, n := range o.im.Notes {
		if matches(n.Reason) {
			return n
		}
	}
	return nil
}

func (o *operator) parse(text string) (keys mapping) {
	o.t.Helper()
	o.must(yaml.Unmarshal([]byte(text), &keys))
	return keys
}

func (o *operator) format(keys mapping) []byte {
	o.t.Helper()
	text, err := yaml.Marshal(keys)
	o.must(err)
	return text
}

func (o *operator) directors() []mapping {
	return slices.DeleteFunc(slices.Clone(o.configs), func(c mapping) bool { return c["role"] == "witness" })
}

// site loads the table and the configurations, as apply and the agents do. It returns those of the directors.
func (o *operator) site() (table ipvs.Table, directors []configs.Config) {
	o.t.Helper()
	doc, err := configs.ParseTable(o.format(o.table), "table.yaml")
	o.must(err)
	table, err = doc.Table()
	o.must(err)

	for _, keys := range o.configs {
		config, err := configs.Parse(o.format(keys), "config.yaml")
		o.must(err)
		if config.Role != configs.Witness {
			directors = append(directors, config)
		}
	}
	return table, directors
}

// describe returns the loaded table as JSON without quotes, and a line for each director's loaded configuration.
func (o *operator) describe() string {
	o.t.Helper()
	table, nodes := o.site()
	data, err := json.Marshal(table)
	o.must(err)

	text := strings.ReplaceAll(string(data), `"`, "")
	for _, config := range nodes {
		text += fmt.Sprintf("\n%+v %v", config, config.Commands())
	}
	return pointer.ReplaceAllString(text, "set")
}

var pointer = regexp.MustCompile(`0x[\da-f]+`)

// checkFit requires that each director can take the table: it must accept the VIPs, and define what the checks name.
func (o *operator) checkFit() {
	o.t.Helper()
	table, nodes := o.site()
	for _, config := range nodes {
		for _, vip := range table.AllVIPs() {
			a := vip.Prefix.Addr()
			allowed := slices.ContainsFunc(config.VIP.Allow, func(p netip.Prefix) bool { return p.Contains(a) })
			if !allowed || config.VIP.Interface == "" && table.AnycastOf(a) == nil {
				o.t.Errorf("%s does not take the VIP %s: %+v", config.Cluster.Address, a, config.VIP)
			}
		}

		for _, check := range table.Checks() {
			if check.Exec != nil && config.Checks.Commands[check.Exec.Run] == nil {
				o.t.Errorf("%s lacks the command %s", config.Cluster.Address, check.Exec.Run)
			}
			for _, source := range config.Checks.Sources[check.Source] {
				if table.GroupOf(source) != nil {
					o.t.Errorf("%s sends checks from the VIP of a group, %s", config.Cluster.Address, source)
				}
			}
		}
	}
}

func (o *operator) replace(text, old, replacement string) string {
	o.t.Helper()
	if old = o.quotes.Replace(old); !strings.Contains(text, old) {
		o.t.Fatalf("no %q in\n%s", old, text)
	}
	return strings.ReplaceAll(text, old, o.quotes.Replace(replacement))
}

// importsAgain makes a change after which the note must be gone.
func importsAgain(change step) step {
	return func(o *operator) {
		change(o)
		o.convert()
		o.repeated = true
	}
}

func editsFile(old, replacement string) step {
	return importsAgain(func(o *operator) { o.file = o.replace(o.file, old, replacement) })
}

func editsScript(old, replacement string) step {
	return importsAgain(func(o *operator) { o.script = o.replace(o.script, old, replacement) })
}

// at returns the mapping at a path such as services/0, which must exist.
func (o *operator) at(root mapping, path string) mapping {
	o.t.Helper()
	var value any = root
	for _, key := range strings.FieldsFunc(o.quotes.Replace(path), func(r rune) bool { return r == '/' }) {
		if i, err := strconv.Atoi(key); err == nil {
			value = value.([]any)[i]
		} else {
			value = value.(mapping)[key]
		}
		if value == nil {
			o.t.Fatalf("no %s in\n%s", path, o.format(root))
		}
	}
	return value.(mapping)
}

// merge adds keys and the entries of lists. The value null deletes a key, which must exist.
func (o *operator) merge(into, keys mapping) {
	o.t.Helper()
	for key, value := range keys {
		inner, bothMappings := value.(mapping)
		list, bothLists := value.([]any)
		switch had := into[key]; {
		case value == nil && had == nil:
			o.t.Fatalf("no %s in\n%s", key, o.format(into))
		case value == nil:
			delete(into, key)
		case had != nil && bothMappings:
			o.merge(had.(mapping), inner)
		case had != nil && bothLists:
			into[key] = append(had.([]any), list...)
		default:
			into[key] = value
		}
	}
}

func (o *operator) edit(root mapping, path string, edits []string) {
	o.t.Helper()
	for _, keys := range edits {
		o.merge(o.at(root, path), o.parse(o.quotes.Replace(keys)))
	}
}

func inTable(path string, edits ...string) step {
	return func(o *operator) { o.edit(o.table, path, edits) }
}

func inConfigs(path string, edits ...string) step {
	return func(o *operator) {
		for _, config := range o.directors() {
			o.edit(config, path, edits)
		}
	}
}

// inOwnConfigs is inConfigs with an address of each director in place of OWN.
func inOwnConfigs(path, keys string) step {
	return func(o *operator) {
		for i, config := range o.directors() {
			o.edit(config, path, []string{strings.ReplaceAll(keys, "OWN", fmt.Sprint("10.9.0.", 31+i))})
		}
	}
}

// keepsNodes leaves out the configurations after the first ones.
func keepsNodes(count int) step {
	return func(o *operator) { o.configs = o.configs[:count] }
}

// pastes requires that the note marks a command or a line as Verbatim, and that its quotes and brackets are closed.
func pastes(command string) step {
	return func(o *operator) {
		command := o.quotes.Replace(command)
		if !slices.Contains(o.note.Verbatim, command) {
			o.t.Errorf("%q is not in Verbatim: %q", command, o.note.Verbatim)
		}
		if out, err := exec.Command("sh", "-nc", "--", command).CombinedOutput(); err != nil {
			o.t.Errorf("%s: %v: %s", command, err, out)
		}
	}
}

// runs requires that the previous release has the command and its flags. make compat guards them from there on.
func runs(line string) step {
	return func(o *operator) {
		files, _ := filepath.Glob("../../test/compat/testdata/*/commands.txt")
		if len(files) != 1 {
			o.t.Fatalf("want the commands of one release, got %v", files)
		}
		recorded, err := os.ReadFile(files[0])
		o.must(err)

		line := o.quotes.Replace(line)
		command := regexp.MustCompile(`^ipvs-ha( [a-z]+)+`).FindString(line)
		wanted := []string{command + ": takes"}
		for _, flag := range regexp.MustCompile(` --[a-z-]+`).FindAllString(line, -1) {
			wanted = append(wanted, command+flag+":")
		}

		for _, fact := range wanted {
			if !strings.Contains("\n"+string(recorded), "\n"+fact) {
				o.t.Errorf("%s: the release has no %q", line, fact)
			}
		}
	}
}

// editsUnit requires that a line of a drop-in takes effect in a unit. A command there needs the prefix + to leave the sandbox.
func editsUnit(unit, line string) step {
	return func(o *operator) {
		text, err := configs.SystemFiles.ReadFile(o.quotes.Replace(unit) + ".service")
		o.must(err)

		key, value, _ := strings.Cut(o.quotes.Replace(line), "=")
		sandboxed := strings.Contains(string(text), "\nProtectSystem=strict")
		if value == "" || strings.HasPrefix(key, "Exec") && sandboxed && value[0] != '+' {
			o.t.Errorf("%s=%s does not do in %s what keepalived did", key, value, unit)
		}
	}
}
