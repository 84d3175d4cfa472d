package table

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// everyFieldFile has several documents, because some keys rule each other out.
const everyFieldFile = "testdata/every-field.json"

// TestNoFieldGetsLost sends a table in which each field has a value along each way that copies or compares fields.
func TestNoFieldGetsLost(t *testing.T) {
	ways := map[string]func(*testing.T, ipvs.Table) ipvs.Document{
		"YAML":               func(t *testing.T, table ipvs.Table) ipvs.Document { return throughFile(t, table.Document(), "yaml") },
		"JSON":               func(t *testing.T, table ipvs.Table) ipvs.Document { return throughFile(t, table.Document(), "json") },
		"a diff":             func(t *testing.T, table ipvs.Table) ipvs.Document { return throughDiff(t, ipvs.Table{}, table) },
		"parts":              throughParts,
		"a snapshot":         throughSnapshot,
		"a backup":           throughBackup,
		"an edit that adds":  throughEditThatAdds,
		"an edit that keeps": throughEditThatKeeps,
	}

	filled := map[string]bool{}
	for i := range everyField(t) {
		given := everyField(t)[i]
		for _, f := range fieldsOf(reflect.ValueOf(&given).Elem(), "Document") {
			filled[f.path] = filled[f.path] || !f.value.IsZero()
		}

		table := tableOf(t, given)
		mustKeep(t, "validation", everyField(t)[i], table.Document())
		for name, way := range ways {
			mustKeep(t, name, given, way(t, table))
		}
		checkEachFieldDiffers(t, i)
	}

	for path, ok := range filled {
		if !ok {
			t.Errorf("%s has no value in %s: give it one, and add a level for it to internal/model/feature", path, everyFieldFile)
		}
	}
}

// checkEachFieldDiffers finds a comparison that overlooks a field: a table that lacks only that field must get it back.
func checkEachFieldDiffers(t *testing.T, document int) {
	whole := everyField(t)[document]
	for i := range fieldsOf(reflect.ValueOf(&whole).Elem(), "Document") {
		lacking := everyField(t)[document]
		f := fieldsOf(reflect.ValueOf(&lacking).Elem(), "Document")[i]
		if f.value.IsZero() || !f.value.CanSet() {
			continue
		}

		f.value.SetZero()
		before, err := lacking.Table()
		if err != nil { // other fields need this one
			continue
		}

		mustKeep(t, "a diff in "+f.path, whole, throughDiff(t, before, tableOf(t, whole)))
		replaced := machineAfter(t, fsm.Replace(before.Document()), fsm.Replace(whole))
		mustKeep(t, "a new table that differs in "+f.path, whole, replaced.State().Table().Document())
	}
}

func everyField(t *testing.T) (documents []ipvs.Document) {
	t.Helper()
	data, err := os.ReadFile(everyFieldFile)
	mustSucceed(t, err)

	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.DisallowUnknownFields()
	mustSucceed(t, decoder.Decode(&documents))
	return documents
}

type documentField struct {
	path  string // without indexes
	value reflect.Value
}

// fieldsOf returns the exported fields inside v, at any depth.
func fieldsOf(v reflect.Value, path string) (fields []documentField) {
	switch {
	case v.Type() == reflect.TypeFor[ipvs.StatusRange](), v.Type() == reflect.TypeFor[ipvs.ServiceKey](): // each is one word in a file
	case v.Kind() == reflect.Pointer && !v.IsNil():
		return fieldsOf(v.Elem(), path)
	case v.Kind() == reflect.Slice:
		for i := range v.Len() {
			fields = append(fields, fieldsOf(v.Index(i), path)...)
		}
	case v.Kind() == reflect.Struct && v.MethodByName("Items").IsValid(): // an ipvs.List, whose items are copies
		items := v.MethodByName("Items").Call(nil)[0]
		for i := range items.Len() {
			fields = append(fields, fieldsOf(reflect.ValueOf(items.Index(i).Interface()), path)...)
		}
	case v.Kind() == reflect.Struct:
		for declared, value := range v.Fields() {
			if declared.IsExported() {
				inner := path + "." + declared.Name
				fields = append(fields, documentField{inner, value})
				fields = append(fields, fieldsOf(value, inner)...)
			}
		}
	}
	return fields
}

// mustKeep compares by reflection, because the methods Equal are under test. A table may add defaults.
func mustKeep(t *testing.T, way string, want, got ipvs.Document) {
	t.Helper()
	values := func(doc ipvs.Document) (lines []string) {
		for _, f := range fieldsOf(reflect.ValueOf(doc), "Document") {
			if isLeaf := len(fieldsOf(f.value, "")) == 0; isLeaf && !f.value.IsZero() {
				lines = append(lines, fmt.Sprintf("%s: %v", f.path, reflect.Indirect(f.value)))
			}
		}
		return lines
	}

	lost := values(want)
	for _, line := range values(got) {
		if i := slices.Index(lost, line); i >= 0 {
			lost = slices.Delete(lost, i, i+1)
		}
	}
	if len(lost) > 0 {
		t.Errorf("lost in %s:\n%s", way, strings.Join(lost, "\n"))
	}
}

func mustSucceed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func tableOf(t *testing.T, doc ipvs.Document) ipvs.Table {
	t.Helper()
	table, err := doc.Table()
	mustSucceed(t, err)
	return table
}

func throughFile(t *testing.T, doc ipvs.Document, format string) ipvs.Document {
	text, err := configs.FormatTable(doc, format)
	mustSucceed(t, err)

	read, err := configs.ParseTable(text, format)
	mustSucceed(t, err)
	return read
}

// throughDiff sends the changes through the log too.
func throughDiff(t *testing.T, before, after ipvs.Table) ipvs.Document {
	requests := []fsm.Request{fsm.Replace(before.Document())}
	if changes := ipvs.Diff(before, after); len(changes) > 0 {
		requests = append(requests, fsm.Edit(changes))
	}
	return machineAfter(t, requests...).State().Table().Document()
}

func machineAfter(t *testing.T, requests ...fsm.Request) *fsm.Machine {
	t.Helper()
	m := fsm.New(nil)
	for i, request := range append([]fsm.Request{fsm.Raise(fsm.MaxLevel)}, requests...) {
		command := fsm.Command{V: fsm.Version, ID: fmt.Sprint("write-", i), Request: request}
		mustSucceed(t, m.State().Check(command))

		entries, err := command.Entries()
		mustSucceed(t, err)
		for _, entry := range entries {
			m.Apply(&raft.Log{Index: m.State().Index() + 1, Data: entry})
		}
	}
	return m
}

func throughParts(t *testing.T, table ipvs.Table) ipvs.Document {
	large := table.Document()
	for mark := range uint32(2 * fsm.MaxCommandSize / ipvs.MaxComment) {
		key := ipvs.ServiceKey{Family: ipvs.IPv4, FWMark: 1000 + mark}
		large.Services = append(large.Services, ipvs.Service{Key: key, Comment: strings.Repeat("x", ipvs.MaxComment)})
	}

	m := machineAfter(t, fsm.Replace(large))
	if entries := m.State().Index() - 1; entries < 3 {
		t.Fatalf("the table has taken only %d entries", entries)
	}
	return m.State().Table().Document()
}

type snapshotSink struct {
	raft.SnapshotSink
	data bytes.Buffer
}

func (s *snapshotSink) Write(p []byte) (int, error) { return s.data.Write(p) }
func (s *snapshotSink) Close() error                { return nil }

// throughSnapshot replaces the table, so that it also has to come back from the snapshot's history.
func throughSnapshot(t *testing.T, table ipvs.Table) ipvs.Document {
	reopen := func(m *fsm.Machine) fsm.State {
		snapshot, err := m.Snapshot()
		mustSucceed(t, err)
		var sink snapshotSink
		mustSucceed(t, snapshot.Persist(&sink))

		restored := fsm.New(nil)
		mustSucceed(t, restored.Restore(io.NopCloser(&sink.data)))
		return restored.State()
	}

	history := reopen(machineAfter(t, fsm.Replace(table.Document()), fsm.Replace{})).History()
	mustKeep(t, "the history of a snapshot", table.Document(), history[len(history)-2].Table.Document())
	return reopen(machineAfter(t, fsm.Replace(table.Document()))).Table().Document()
}

func throughBackup(t *testing.T, table ipvs.Table) ipvs.Document {
	file, err := machineAfter(t, fsm.Replace(table.Document())).State().Backup(fsm.BackupOrigin{})
	mustSucceed(t, err)

	backup, err := fsm.ReadBackup(file)
	mustSucceed(t, err)
	return machineAfter(t, backup.Restore(false)).State().Table().Document()
}

// throughEditThatAdds is edit SERVICE, in which the operator types all of the table.
func throughEditThatAdds(t *testing.T, table ipvs.Table) ipvs.Document {
	edited := ipvs.Service{Key: table.Document().Services[0].Key}
	before := tableOf(t, ipvs.Document{Services: []ipvs.Service{edited}})
	return tableOf(t, merge(before, edited.Key, throughFile(t, table.Document(), "yaml"))).Document()
}

// throughEditThatKeeps is edit SERVICE, whose text has only that service and the checks.
func throughEditThatKeeps(t *testing.T, table ipvs.Table) ipvs.Document {
	shown := ipvs.Document{Services: table.Document().Services[:1], Checks: table.Checks()}
	return tableOf(t, merge(table, shown.Services[0].Key, throughFile(t, shown, "yaml"))).Document()
}
