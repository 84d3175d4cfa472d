package nextstart

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/secret"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// secrets returns the text of a file with one secret for each letter.
func secrets(letters string) (text []byte) {
	for _, letter := range letters {
		text = append(text, strings.Repeat(string(letter), secret.MinLength)+"\n"...)
	}
	return text
}

func parse(t *testing.T, letters string) *secret.Secret {
	t.Helper()
	s, err := secret.Parse(secrets(letters))
	must(t, err)
	return s
}

func prepare(cfg configs.Config) (*secret.Secret, error) {
	if cfg.Cluster.SecretFile == "" {
		return nil, nil
	}
	return secret.Read(cfg.Cluster.SecretFile)
}

// A site has the files of a member that has loaded the secret a.
type site struct {
	t        *testing.T
	dir      string
	started  configs.Config
	next     configs.Config
	alone    bool
	optional []error
}

func newSite(t *testing.T) *site {
	s := &site{t: t, dir: t.TempDir()}
	s.started.DataDir, s.started.API.Socket = s.path("data"), s.path("api")
	s.started.Cluster = configs.Cluster{Name: "lb", Address: netip.MustParseAddr("127.0.0.1"), Port: 7400, SecretFile: s.path("secret")}
	s.next = s.started

	must(t, os.Mkdir(s.path("data"), 0o700))
	s.write("data/node.json", []byte(`{"id": "1", "cluster": "lb"}`))
	s.write("data/raft.db", nil)
	s.write("secret", secrets("a"))
	s.write("config", nil)
	return s
}

func (s *site) path(name string) string        { return filepath.Join(s.dir, name) }
func (s *site) write(name string, data []byte) { must(s.t, os.WriteFile(s.path(name), data, 0o600)) }

func (s *site) config() Config {
	return Config{
		Started: s.started, Loaded: parse(s.t, "a"), Next: func() configs.Config { return s.next }, Prepare: prepare,
		Optional:   func(configs.Config) []error { return s.optional },
		Membership: func() (member, accepted bool) { return true, !s.alone },
	}
}

// codes returns those of a look. The disk of this machine may be nearly full.
func (s *site) codes() string {
	var codes []string
	for _, f := range New(s.config()).look().faults {
		if f.Code != fault.DiskLow {
			codes = append(codes, string(f.Code))
		}
	}
	return strings.Join(codes, " ")
}

// check calls Check beside an agent of that user, with another member that has these secrets.
func (s *site) check(uid uint32, theirs string) error {
	var socket net.Listener
	must(s.t, host.AsUserOf(&unix.Ucred{Uid: uid, Gid: uid}, func() (err error) {
		socket, err = net.Listen("unix", s.next.API.Socket)
		return err
	}))
	defer socket.Close()

	loaded, err := Fingerprints(parse(s.t, theirs))
	must(s.t, err)
	const own = "127.0.0.1:7400"
	status := api.Status{AnsweredBy: own, Nodes: []api.NodeStatus{{Name: "d1", Address: own}, {Name: "d2", Secrets: loaded}}}
	return Check(s.t.Context(), s.path("config"), s.next, prepare, status)
}

func TestTheAgentAndTurnAgree(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer taken.Close()

	for name, tt := range map[string]struct {
		change func(*site)
		codes  string
	}{
		"healthy":          {func(*site) {}, ""},
		"rewritten secret": {func(s *site) { s.write("secret", append(secrets("a"), '\n')) }, ""},
		"second secret":    {func(s *site) { s.write("secret", secrets("ab")) }, "secret-changed"},
		"other secret":     {func(s *site) { s.write("secret", secrets("b")) }, "restart-fails"},
		"no secret":        {func(s *site) { s.next.Cluster.SecretFile = "" }, "restart-fails"},
		"missing secret":   {func(s *site) { must(s.t, os.Remove(s.path("secret"))) }, "restart-fails"},
		"empty secret":     {func(s *site) { s.write("secret", nil) }, "restart-fails"},
		"open secret":      {func(s *site) { must(s.t, os.Chmod(s.path("secret"), 0o644)) }, "restart-fails"},
		"certificate":      {func(s *site) { s.optional = []error{errors.New("no key")} }, "config-invalid"},
		"no directory":     {func(s *site) { must(s.t, os.RemoveAll(s.path("data"))) }, "disk"},
		"no log":           {func(s *site) { must(s.t, os.Remove(s.path("data/raft.db"))) }, "disk"},
		"damaged record":   {func(s *site) { s.write("data/node.json", nil) }, "restart-fails"},
		"other directory":  {func(s *site) { s.next.DataDir = s.path("other") }, "restart-fails"},
		"other cluster":    {func(s *site) { s.next.Cluster.Name = "other" }, "restart-fails"},
		"taken port":       {func(s *site) { s.next.Cluster.Port = taken.Addr().(*net.TCPAddr).Port }, "restart-fails"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			tt.change(s)
			if got := s.codes(); got != tt.codes {
				t.Errorf("faults %q, want %q", got, tt.codes)
			}
			if err := s.check(uint32(os.Geteuid()), "a"); (err != nil) != (tt.codes == "restart-fails" || tt.codes == "disk") {
				t.Errorf("Check: %v", err)
			}
		})
	}
}

func TestALookWritesNothing(t *testing.T) {
	s := newSite(t)
	s.codes()
	if files, err := os.ReadDir(s.path("data")); len(files) != 2 {
		t.Errorf("the data directory has %v: %v", files, err)
	}
}

func TestANodeWithoutOthersMayGetAnySecret(t *testing.T) {
	s := newSite(t)
	s.alone = true
	s.write("secret", secrets("b"))
	if got := s.codes(); got != "secret-changed" {
		t.Errorf("faults %q", got)
	}
}

func TestNoStepOfReplacingTheSecretIsSkipped(t *testing.T) {
	steps := []string{"a", "ab", "ba", "b"}
	s := newSite(t)
	for i, file := range steps {
		s.write("secret", secrets(file))
		for j, theirs := range steps {
			if err := s.check(uint32(os.Geteuid()), theirs); (err == nil) != (max(i-j, j-i) <= 1) {
				t.Errorf("%s beside %s: %v", file, theirs, err)
			}
		}
	}
}

func TestKernelRootChecksWithTheRightsOfTheAgent(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	const user = 54321
	names := []string{"", "config", "secret", "data", "data/node.json", "data/raft.db"}
	s := newSite(t)
	must(t, os.Chmod(filepath.Dir(s.dir), 0o755))
	for _, name := range names {
		must(t, os.Chown(s.path(name), user, user))
	}
	must(t, s.check(user, "a"))

	for _, name := range names[1:] {
		must(t, os.Chown(s.path(name), 0, 0))
		if err := s.check(user, "a"); !errors.Is(err, os.ErrPermission) {
			t.Errorf("%s belongs to root: %v", name, err)
		}

		// systemd gives the directory back, but no file in it.
		_ = host.AsUserOf(&unix.Ucred{Uid: user, Gid: user}, func() error {
			managed := running{environment: []string{"STATE_DIRECTORY=" + s.next.DataDir}}
			if got := managed.obstacles(s.next, checkDirectory(s.next.DataDir, true)); (len(got) > 0) != strings.HasPrefix(name, "data/") {
				t.Errorf("%s belongs to root, under systemd: %v", name, got)
			}
			return nil
		})
		must(t, os.Chown(s.path(name), user, user))
	}
}

func TestThresholdsOfSpace(t *testing.T) {
	const mib = 1 << 20
	for space, want := range map[Space]fault.Code{
		{}:                                            "",
		{FreeBytes: 3 * mib, Bytes: 8 * mib}:          "",
		{FreeBytes: 300 * mib, Bytes: 1e12}:           "",
		{FreeBytes: 200 * mib, Bytes: 1e10}:           fault.DiskLow,
		{FreeBytes: 6 * mib, Bytes: 64 * mib}:         fault.DiskLow,
		{FreeBytes: 4096, Bytes: 64 * mib}:            fault.Disk,
		{FreeInodes: 40, Inodes: 64}:                  "",
		{FreeInodes: 900, Inodes: 1e6}:                fault.DiskLow,
		{FreeBytes: mib, Bytes: 2 * mib, Inodes: 1e6}: fault.Disk,
	} {
		var got fault.Code
		for _, f := range space.faults("/data") {
			got = f.Code
		}
		if got != want {
			t.Errorf("%+v: %q, want %q", space, got, want)
		}
	}
}

func TestEachFaultNeedsAttentionWithinAMinute(t *testing.T) {
	s := newSite(t)
	for name, breaks := range map[string]func(*Config){
		"secret":      func(c *Config) { c.Loaded = parse(t, "ab") },
		"certificate": func(c *Config) { c.Optional = func(configs.Config) []error { return []error{errors.New("no key")} } },
		"directory":   func(c *Config) { c.Started.DataDir = s.path("gone") },
		"stall": func(c *Config) {
			ended := make(chan struct{})
			time.AfterFunc(time.Minute, func() { close(ended) })
			c.Prepare = func(cfg configs.Config) (*secret.Secret, error) { <-ended; return prepare(cfg) }
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := s.config()
			breaks(&c)
			w := New(c)
			var running sync.WaitGroup
			running.Go(func() { _ = w.Run(t.Context()) })
			t.Cleanup(running.Wait)

			// The cause may have come just after the look before, and status --check looks twice.
			time.Sleep(time.Minute - lookEvery - 5*time.Second)
			synctest.Wait()
			if !slices.ContainsFunc(w.Faults(), func(f fault.Fault) bool {
				return f.Code != fault.DiskLow && f.Severity(time.Now(), true) == fault.Attention
			}) {
				t.Errorf("%s: %v", name, w.Faults())
			}
			time.Sleep(time.Minute)
		})
	}
}
