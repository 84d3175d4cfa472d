package cli

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiserver"
)

// archiving is a fake with backups. A restore replaces only its table.
type archiving struct {
	*fake
	file []byte
}

func (a *archiving) Backup(context.Context) ([]byte, error) { return a.file, nil }

func (a *archiving) PlanRestore(context.Context, api.Restore) (api.RestorePlan, error) {
	return api.RestorePlan{Warnings: a.warnings, Restored: api.Restored{Changes: []api.RestoredItem{{Kind: "token", Name: "ci", Before: "admin"}}}}, nil
}

func (a *archiving) Restore(ctx context.Context, w api.Write, r api.Restore) (api.WriteResult, error) {
	b, err := fsm.ReadBackup(r.File)
	if err != nil {
		return api.WriteResult{}, api.NewProblem(api.Invalid, "the agent cannot read it")
	}
	w.Replace = new(b.State.Table().Document())
	return a.Write(ctx, w)
}

func newArchivingCLI(t *testing.T) (*cli, *archiving) {
	c := newCLI(t)
	a, socket := &archiving{fake: c.agent}, c.socket+"2"
	server, done := apiserver.NewServer(a, nil), make(chan error, 1)
	go func() { done <- server.Run(t.Context(), socket) }()
	select {
	case <-server.Listening():
	case err := <-done:
		t.Fatal(err)
	}
	t.Cleanup(func() { <-done })
	t.Setenv("IPVS_HA_API", "unix://"+socket)
	return c, a
}

// history is a cluster, for the backups that it makes.
type history struct {
	t        *testing.T
	name, id string
	machine  *fsm.Machine
}

func newHistory(t *testing.T, name, id string) history {
	return history{t, name, id, fsm.New(nil)}.then(fsm.Raise(fsm.MaxLevel))
}

func (h history) then(r fsm.Request) history {
	c := fsm.Command{ID: api.NewID(), Request: r}
	if h.machine.State().Level() > 0 {
		c.Time = time.Now()
	}
	entries, err := c.Entries()
	if err != nil {
		h.t.Fatal(err)
	}
	for _, entry := range entries {
		h.machine.Apply(&raft.Log{Index: h.machine.State().Index() + 1, Data: entry})
	}
	return h
}

func (h history) apply(table string) history {
	doc, err := configs.ParseTable([]byte(table), "table")
	if err != nil {
		h.t.Fatal(err)
	}
	return h.then(fsm.Replace(doc))
}

func (h history) backup() string {
	file, err := h.machine.State().Backup(fsm.BackupOrigin{Cluster: h.name, ClusterID: h.id})
	if err != nil {
		h.t.Fatal(err)
	}
	return string(file)
}

func TestBackupKeepsGoodFiles(t *testing.T) {
	lb := newHistory(t, "lb", "a")
	first := lb.apply(manyServices(1, 1)).backup()
	good := lb.apply(manyServices(1, 2)).backup()
	later := lb.apply(manyServices(1, 3)).backup()
	bare := lb.apply("services: []\nvips: [{address: 10.9.0.100}]").backup()
	emptied := lb.apply("services: []").backup()
	b, err := fsm.ReadBackup([]byte(good))
	if err != nil {
		t.Fatal(err)
	}
	for name, tt := range map[string]struct{ have, next, refusal string }{
		"later":            {good, later, ""},
		"unchanged":        {good, good, ""},
		"restored":         {good, newHistory(t, "lb", "b").then(b.Restore(false)).backup(), ""},
		"an empty file":    {"", good, ""},
		"older":            {good, first, "newer than"},
		"emptied":          {good, emptied, "emptied"},
		"only a VIP left":  {good, bare, "emptied"},
		"the VIP is gone":  {bare, emptied, "emptied"},
		"rebuilt":          {good, newHistory(t, "lb", "b").backup(), "rebuilt"},
		"rebuilt and used": {first, newHistory(t, "lb", "b").apply(manyServices(5, 5)).apply(manyServices(5, 6)).backup(), "rebuilt"},
		"other cluster":    {good, newHistory(t, "test", "c").then(b.Restore(false)).backup(), "this is cluster test"},
		"no backup":        {smallTable, good, "not a file that"},
		"damaged":          {good[:len(good)-1], good, "damaged"},
		"later release":    {"ipvs-ha backup 2 \n", good, "upgrade"},
	} {
		t.Run(name, func(t *testing.T) {
			c, a := newArchivingCLI(t)
			a.file = []byte(tt.next)
			path := c.file(tt.have)
			holds := func(want string) bool { got, _ := os.ReadFile(path); return string(got) == want }
			_, errOut, code := c.run("", "backup", path)
			if tt.refusal != "" {
				if code != exitFailed || !strings.Contains(errOut, tt.refusal) || !holds(tt.have) {
					t.Errorf("exit %d, %s; want the old file and a refusal with %q", code, errOut, tt.refusal)
				}
				_, errOut, code = c.run("", "backup", path, "--force")
			}
			if code != exitOK || !holds(tt.next) {
				t.Errorf("the file is not replaced: exit %d, %s", code, errOut)
			}
		})
	}
}

func TestBackupFile(t *testing.T) {
	c, a := newArchivingCLI(t)
	good, dir := newHistory(t, "lb", "a").apply(smallTable).backup(), t.TempDir()
	path, link := filepath.Join(dir, "lb"), filepath.Join(dir, "link")
	a.file = []byte(good)
	if err := os.Symlink(path, link); err != nil || os.WriteFile(path, nil, 0o644) != nil {
		t.Fatal(err)
	}
	var result api.BackupInfo
	if err := json.Unmarshal([]byte(c.must("", "backup", link, "-o", "json")), &result); err != nil || result.Services != 1 || result.Cluster != "lb" {
		t.Errorf("%+v, %v", result, err)
	}
	c.want("standard output", good, c.must("", "backup", "-"))
	if _, errOut, code := c.run("", "backup", dir, "--force"); code != exitFailed || !strings.Contains(errOut, "not a regular file") {
		t.Errorf("a directory: exit %d, %s", code, errOut)
	}
	a.file = a.file[:len(good)-1]
	if _, errOut, code := c.run("", "backup", path, "--force"); code != exitFailed || !strings.Contains(errOut, "nothing was written") {
		t.Errorf("a damaged answer: exit %d, %s", code, errOut)
	}
	got, _ := os.ReadFile(path)
	files, _ := os.ReadDir(dir)
	if info, err := os.Lstat(path); err != nil || info.Mode() != 0o600 || string(got) != good || len(files) != 2 {
		t.Errorf("%v, %v, beside %v", info, err, files)
	}
}

func TestWrongFileForBackups(t *testing.T) {
	c := newCLI(t)
	good := newHistory(t, "lb", "a").apply(smallTable).backup()
	for _, tt := range []struct{ file, command, want string }{
		{good, "apply -f", "run: ipvs-ha restore"},
		{good, "plan -f", "run: ipvs-ha restore"},
		{smallTable, "restore", "run: ipvs-ha apply -f"},
		{"", "restore", "empty; use another copy"},
		{"\x00\x01", "restore", "not a file that"},
		{good[:len(good)/2], "restore", "truncated"},
		{"ipvs-ha backup 2 \n", "restore", "upgrade ipvs-ha"},
	} {
		if _, errOut, code := c.run("", append(strings.Fields(tt.command), c.file(tt.file))...); code != exitFailed || !strings.Contains(errOut, tt.want) || len(c.agent.writes) > 0 {
			t.Errorf("%s: exit %d, %s; want %q", tt.command, code, errOut, tt.want)
		}
	}
}

// A file with the right checksum and no valid content is named, whether the command or the agent decodes it first.
func TestRestoreNamesAnInvalidFile(t *testing.T) {
	c, a := newArchivingCLI(t)
	const content = "no gzip stream"
	path := c.file(fmt.Sprintf("ipvs-ha backup 1 %x\n%s", sha256.Sum256([]byte(content)), content))

	for _, flag := range []string{"--yes", "--dry-run"} {
		_, errOut, code := c.run("", "restore", path, flag)
		if code != exitFailed || !strings.Contains(errOut, path+": the backup is not valid") || len(a.writes) > 0 {
			t.Errorf("%s: exit %d, %d writes: %s", flag, code, len(a.writes), errOut)
		}
	}
}

func TestRestoreAsks(t *testing.T) {
	c, a := newArchivingCLI(t)
	path := c.file(newHistory(t, "lb", "a").apply(manyServices(1, 1)).backup())
	c.must(manyServices(1, 6), "apply", "-f", "-")
	if out := c.must("", "restore", path, "--dry-run"); !strings.Contains(out, "--allow-deletes 5") || a.table.Len() != 6 {
		t.Errorf("--dry-run: %s", out)
	}
	screen, code := c.onTerminal([]func() string{say("n\n")}, "restore", path)
	for _, want := range []string{"fwmark://6", "- token ci: admin", "This removes 5"} {
		if code != exitFailed || !strings.Contains(screen, want) || a.table.Len() != 6 {
			t.Errorf("declined: exit %d, want %q in\n%s", code, want, screen)
		}
	}
	a.warnings = []api.Warning{{Message: "elsewhere", Blocks: true}}
	if screen, code = c.onTerminal(nil, "restore", path); code != exitFailed || !strings.Contains(screen, "add --force") {
		t.Errorf("blocked: exit %d\n%s", code, screen)
	}
	a.warnings, a.races = nil, 1
	screen, code = c.onTerminal([]func() string{say("y\n"), say("y\n")}, "restore", path)
	if code != exitOK || strings.Count(screen, "Restore?") != 2 || a.table.Len() != 1 || *a.writes[len(a.writes)-1].AllowDeletes != 5 ||
		!strings.Contains(screen, fmt.Sprintf("revision %d: backup restored", a.revision)) {
		t.Errorf("confirmed twice: exit %d\n%s", code, screen)
	}
}
