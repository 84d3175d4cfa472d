package compat_test

import (
	"archive/zip"
	"encoding/json"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/model/access"
	"github.com/ipvs-ha/ipvs-ha/internal/model/feature"
	"github.com/ipvs-ha/ipvs-ha/internal/model/release"
	"github.com/ipvs-ha/ipvs-ha/internal/test/compat"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// contents is what a release said about a data directory just before it was killed.
type contents struct {
	Answers map[string]any `json:"answers"`         // by request; only the fields that outlast a restart
	Token   string         `json:"token,omitempty"` // valid only for this directory
	Mark    uint32         `json:"mark,omitempty"`  // of the port list; no response shows it
}

// listen makes the node accept tokens.
func (n *node) listen() {
	n.cfg.Cluster.SecretFile = n.file("secret", "this-secret-is-for-tests-and-nothing-else\n")
	n.cfg.API.Listen = netip.AddrPortFrom(n.cfg.Cluster.Address, 7402)
}

// storedContents returns what belongs to the file of a subtest of compat.EachFile.
func storedContents(t *testing.T) (c contents) {
	t.Helper()
	_, name, _ := strings.Cut(t.Name(), "/")
	data, err := os.ReadFile(filepath.Join("testdata", strings.TrimSuffix(name, filepath.Ext(name))+".json"))
	must(t, err)
	must(t, json.Unmarshal(data, &c))
	return c
}

func TestCompatDataDirs(t *testing.T) {
	t.Parallel()
	compat.EachDataDir(t, func(t *testing.T, dir string) {
		t.Parallel()
		want := storedContents(t)
		n := newNode(t)
		n.cfg.DataDir = dir
		n.listen()
		n.start()
		for request, answer := range want.Answers {
			var got any
			must(t, json.Unmarshal(n.ok(request), &got))
			if err := covers(got, answer, ""); err != nil {
				t.Errorf("%s: %v", request, err)
			}
		}
		if want.Mark != 0 {
			await(t, "the port list's mark in the kernel", func() error {
				_, err := n.kernel.Destinations(t.Context(), ipvs.ServiceMarked(ipvs.IPv4, want.Mark))
				return err
			})
		}
		if want.Token != "" {
			credential, err := access.ParseCredential(want.Token)
			must(t, err)
			credential.Addresses = []string{n.cfg.API.Listen.String()}
			client := apiclient.NewTokenClient(credential)
			defer client.Close()
			await(t, "access with the release's token", func() error { _, err := client.Whoami(t.Context()); return err })
		}
		must(t, n.answers(`POST /v1/changes {"changes": [{"op": "delete-service", "key": "fwmark://7"}]}`, `"changed":true`))
		if damaged, _ := filepath.Glob(filepath.Join(dir, "*.damaged")); len(damaged) > 0 {
			t.Errorf("set aside as damaged: %v", damaged)
		}
	})
}

// Only the previous release has facts, and the agent must know which that is.
func TestCompatPreviousRelease(t *testing.T) {
	files, _ := filepath.Glob("testdata/*/commands.txt")
	if len(files) != 1 {
		t.Fatalf("want the facts of one release, got %v", files)
	}
	archive, err := zip.OpenReader(filepath.Join(filepath.Dir(files[0]), "log.zip"))
	must(t, err)
	defer archive.Close()
	data, err := fs.ReadFile(archive, "members.json")
	must(t, err)

	type member struct {
		Version string
		Level   int
	}
	var got []member
	must(t, json.Unmarshal(data, &got))
	if want := []member{{release.Previous, feature.PreviousLevel}}; !slices.Equal(got, want) {
		t.Errorf("the last recorded release is %v, but release.Previous and feature.PreviousLevel are %v", got, want)
	}
}

// TestCompatBackups restores each stored backup in a new cluster.
func TestCompatBackups(t *testing.T) {
	t.Parallel()
	compat.EachFile(t, "*.backup", func(t *testing.T, data []byte) {
		t.Parallel()
		want := storedContents(t).Answers
		delete(want["GET /v1/table"].(map[string]any), "revision") // a restore makes a new one
		n := newNode(t)
		n.listen()
		n.start()
		n.ok("POST /v1/restore?wait=none " + string(data))
		for _, request := range []string{"GET /v1/table", "GET /v1/drains", "GET /v1/tokens"} {
			var got any
			must(t, json.Unmarshal(n.ok(request), &got))
			if err := covers(got, want[request], ""); err != nil {
				t.Errorf("%s: %v", request, err)
			}
		}
		must(t, n.answers("GET /v1/history", `"message":"checks"`))
	})
}

// covers returns an error unless got equals want, apart from additional fields and additional events.
func covers(got, want any, path string) error {
	switch want := want.(type) {
	case map[string]any:
		object, _ := got.(map[string]any)
		for key, inner := range want {
			if err := covers(object[key], inner, path+"."+key); err != nil {
				return err
			}
		}
		if object != nil {
			return nil
		}
	case []any:
		list, _ := got.([]any)
		if path == ".events" { // they are sorted by time, and this host's clock may be behind the recorder's
			list = slices.DeleteFunc(list, func(e any) bool {
				return !slices.ContainsFunc(want, func(old any) bool { return covers(e, old, "") == nil })
			})
		}
		if len(list) != len(want) {
			break
		}
		for i, inner := range want {
			if err := covers(list[i], inner, fmt.Sprintf("%s[%d]", path, i)); err != nil {
				return err
			}
		}
		return nil
	default:
		if got == want {
			return nil
		}
	}
	return fmt.Errorf("%s is %v, but the release had %v", path, got, want)
}
