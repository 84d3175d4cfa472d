package main

import (
	"bytes"
	"io/fs"
	"os"
	"os/exec"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

func packed(t *testing.T, umask fs.FileMode, changed time.Time) []byte {
	t.Helper()
	var archive bytes.Buffer
	if err := pack(&archive, fstest.MapFS{
		"bin":      {Mode: fs.ModeDir | 0o777&^umask, ModTime: changed},
		"bin/dash": {Mode: 0o777 &^ umask, ModTime: changed, Data: []byte("program")},
		"bin/sh":   {Mode: fs.ModeSymlink, ModTime: changed, Data: []byte("dash")},
		"hosts":    {Mode: 0o666 &^ umask, ModTime: changed, Data: []byte("text\n")},
	}); err != nil {
		t.Fatal(err)
	}
	return archive.Bytes()
}

func TestArchiveIgnoresTimesAndUmask(t *testing.T) {
	if first, second := packed(t, 0o002, time.Unix(1, 0)), packed(t, 0o077, time.Now()); !bytes.Equal(first, second) {
		t.Errorf("the archives differ:\n%q\n%q", first, second)
	}
}

func TestCpioUnpacksTheArchive(t *testing.T) {
	cpio := exec.Command(testenv.Program(t, "busybox"), "cpio", "-i")
	cpio.Dir, cpio.Stdin = t.TempDir(), bytes.NewReader(packed(t, 0o077, time.Now()))
	if out, err := cpio.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for name, want := range map[string]string{"bin/sh": "-rwxr-xr-x program", "hosts": "-rw-r--r-- text\n"} {
		info, err := os.Stat(cpio.Dir + "/" + name)
		if err != nil {
			t.Fatal(err)
		}
		if data, err := os.ReadFile(cpio.Dir + "/" + name); info.Mode().String()+" "+string(data) != want {
			t.Errorf("%s is %v %q (%v), want %q", name, info.Mode(), data, err, want)
		}
	}
}

func TestSocketIsRefused(t *testing.T) {
	if err := pack(&bytes.Buffer{}, fstest.MapFS{"api.sock": {Mode: fs.ModeSocket}}); err == nil || !strings.Contains(err.Error(), "api.sock") {
		t.Errorf("the error is %v", err)
	}
}
