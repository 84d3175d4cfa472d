package track

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

const failedProgram = `{"process a":{"failed_in":"stopped"}}`

func trackerIn(dir string, log *bytes.Buffer) *Tracker {
	tracker := New(Config{Objects: []Object{{Process: "a", OwnerOnly: true}}, DataDir: dir, Logger: slog.New(slog.NewTextHandler(log, nil))})
	tracker.look = func(Object, notify.Ping) looker { return &fakeHost{problem: "gone"} }
	return tracker
}

func TestStartsFileIsReadOrReported(t *testing.T) {
	with := func(text string) func(string) error {
		return func(path string) error { return os.WriteFile(path, []byte(text), 0o600) }
	}
	for name, c := range map[string]struct {
		create  func(path string) error
		damaged bool
	}{
		"as stored":            {with(failedProgram), false},
		"saved on Windows":     {with("\ufeff" + failedProgram + "\r\n"), false},
		"from a later release": {with(`{"process a":{"failed_in":"frozen","more":[1],"less":null},"unit b.service":{}}`), false},
		"empty":                {with(""), true},
		"cut short":            {with(failedProgram[:20]), true},
		"zeros":                {with("\x00\x00\x00"), true},
		"partly wrong":         {with(`{"process a":{"failed_in":"stopped","starts_from":7}}`), true},
		"null":                 {with("null"), true},
		"an entry of null":     {with(`{"process a":null}`), true},
		"a failure of null":    {with(`{"process a":{"failed_in":null}}`), true},
		"an empty failure":     {with(`{"process a":{"failed_in":""}}`), true},
		"an early end of null": {with(`{"process a":{"died_young":null}}`), true},
		"a state of null":      {with(`{"process a":{"starts_from":["masked",null]}}`), true},
		"too long":             {with(strings.Repeat(" ", maxStartsFile) + failedProgram), true},
		"a directory":          {func(path string) error { return os.Mkdir(path, 0o700) }, true},
		"a FIFO":               {func(path string) error { return unix.Mkfifo(path, 0o600) }, true},
	} {
		dir := t.TempDir()
		if err := c.create(filepath.Join(dir, startsFile)); err != nil {
			t.Fatal(err)
		}

		var log bytes.Buffer
		remarks := trackerIn(dir, &log).Remarks()
		if (len(remarks) == 0) != c.damaged || strings.Contains(log.String(), startsFile) != c.damaged {
			t.Errorf("%s: %v, with the log %q", name, remarks, &log)
		}
	}
}

func TestStartsAreStoredWhenTheDiskWorksAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		dir := filepath.Join(t.TempDir(), "later")
		tracker := trackerIn(dir, &log)
		run(t, tracker)
		tracker.SetOwned(map[string]Start{"default": {Began: time.Now(), Ended: time.Now()}})
		time.Sleep(time.Minute)
		tracker.SetOwned(nil)
		synctest.Wait()
		if len(tracker.Remarks()) != 1 || strings.Count(log.String(), "cannot store") != 1 {
			t.Errorf("without a disk: %v, with the log %q", tracker.Remarks(), &log)
		}

		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		time.Sleep(storeRetry)
		synctest.Wait()
		if stored, err := os.ReadFile(filepath.Join(dir, startsFile)); string(stored) != failedProgram {
			t.Errorf("%s, %v", stored, err)
		}
	})
}
