package ipvsadm_test

import (
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/ipvs-ha/ipvs-ha/internal/importer/ipvsadm"
	"github.com/ipvs-ha/ipvs-ha/internal/text/source"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// fewNames knows one name of each kind.
type fewNames struct{}

func (fewNames) Addr(host string, f ipvs.Family) (netip.Addr, bool) {
	if f == ipvs.IPv6 {
		return netip.MustParseAddr("2001:db8::5"), host == "web"
	}
	return netip.MustParseAddr("10.9.0.5"), host == "web"
}

func (fewNames) Host(a netip.Addr) (string, bool) {
	return "web", a == netip.MustParseAddr("10.9.0.5") || a == netip.MustParseAddr("2001:db8::5")
}

func (fewNames) Port(service string, _ ipvs.Protocol) (uint16, bool) { return 80, service == "http" }

func (fewNames) Service(port uint16, p ipvs.Protocol) (string, bool) {
	return "http", port == 80 && p == ipvs.TCP
}

// read returns the table of the commands in text, and the places and reasons of the notes.
func read(t testing.TB, text string) (ipvs.Document, []string) {
	t.Helper()
	doc, notes, err := ipvsadm.Read([]byte(text), "rules", fewNames{})
	if err != nil {
		t.Fatal(err)
	}
	var said []string
	for _, n := range notes {
		first, _, _ := strings.Cut((&source.Error{File: n.File, Line: n.Line, Column: n.Column, Path: n.Path, Reason: n.Reason}).Error(), "\n")
		said = append(said, first)
	}
	return doc, said
}

// TestReadWhatWriteWrites checks that the written form of any table is read back without loss.
func TestReadWhatWriteWrites(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		want := tables(6, 5).Draw(r, "table")
		var b strings.Builder
		if err := ipvsadm.Write(&b, want); err != nil {
			r.Fatal(err)
		}
		doc, notes := read(t, b.String())
		if len(notes) > 1 { // one about other address families
			r.Fatalf("notes %q", notes)
		}
		doc.Sync = &ipvs.Sync{Disabled: true}
		got, err := doc.Table()
		if err != nil {
			r.Fatal(err)
		}
		if !got.Equal(want) {
			r.Fatalf("%s\nis read as %+v", b.String(), doc.Services)
		}
	})
}

// TestReadSaved reads the output of ipvsadm -Sn, which lacks the thresholds and one flag.
func TestReadSaved(t *testing.T) {
	saved, err := os.ReadFile("testdata/saved")
	if err != nil {
		t.Fatal(err)
	}
	doc, notes := read(t, string(saved))
	if len(notes) != 1 || !strings.Contains(notes[0], "turns connection sync off") {
		t.Errorf("notes %q", notes)
	}
	table, err := doc.Table()
	if err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	if err := ipvsadm.Write(&b, table); err != nil {
		t.Fatal(err)
	}
	want := thresholds.ReplaceAllString(strings.ReplaceAll(written(t), "mh-port,flag-3", "mh-port"), "")
	if diff := cmp.Diff(want, b.String()); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}

func TestReadNotes(t *testing.T) {
	tests := []struct {
		name, text string
		want       string // as Write writes it
		notes      []string
	}{
		{
			"names and comments", "# from web\n\n/sbin/ipvsadm -A -t web:http # the site\nipvsadm -a -t web:http -r web\n-A -t [web]:http\n",
			"-A -t 10.9.0.5:80 -s wlc\n-a -t 10.9.0.5:80 -r 10.9.0.5:80 -g -w 1\n-A -t [2001:db8::5]:80 -s wlc\n", nil,
		},
		{
			"defaults", "-A -t 10.9.0.1:80 -p\n-a -t 10.9.0.1:80 -r 10.9.1.1\n-a -t 10.9.0.1:80 -r 10.9.1.2 -m -w 3\n",
			"-A -t 10.9.0.1:80 -s wlc -p 360\n-a -t 10.9.0.1:80 -r 10.9.1.1:80 -g -w 1\n-a -t 10.9.0.1:80 -r 10.9.1.2:80 -m -w 3\n", nil,
		},
		{
			"edits", "-A -t 10.9.0.1:80 -s rr\n-A -t 10.9.0.2:80\n-a -t 10.9.0.1:80 -r 10.9.1.1 -w 5\n-E -t 10.9.0.1:80 -o\n-E -t 10.9.0.1:80 -s sh -b sh-port\n-e -t 10.9.0.1:80 -r 10.9.1.1\n-D -t 10.9.0.2:80\n",
			"-A -t 10.9.0.1:80 -s sh -b sh-port\n-a -t 10.9.0.1:80 -r 10.9.1.1:80 -g -w 1\n",
			[]string{"rules:4: One-Packet Scheduling is only for UDP virtual services"},
		},
		{
			"cleared", "-A -t 10.9.0.1:80\n--clear\n-A -t 10.9.0.2:80\n", "-A -t 10.9.0.2:80 -s wlc\n",
			[]string{"rules:2: this deletes the services of the commands before it (1)"},
		},
		{
			"a service that the table refuses", "-A -t 224.0.0.1:80\n-a -t 224.0.0.1:80 -r 10.9.1.1\n-A -t 10.9.0.1:80 -s fast\n-A -t 10.9.0.1:80 -s rr\n", "-A -t 10.9.0.1:80 -s rr\n",
			[]string{
				"rules:1: left out, with its real servers: tcp://224.0.0.1:80: service: address 224.0.0.1 is not a unicast address",
				"rules:3: left out, with its real servers: Scheduler or persistence engine not found",
			},
		},
		{
			"settings without effect", "-A -t 10.9.0.1:80 -M 255.0.0.0\n-a -t 10.9.0.1:80 -r 10.9.1.1:8080\n", "-A -t 10.9.0.1:80 -s wlc\n-a -t 10.9.0.1:80 -r 10.9.1.1:80 -g -w 1\n",
			[]string{
				"rules:1: netmask has no effect without -p",
				"rules:2: only -m can change the port, so the real server gets the packets at the service's port",
			},
		},
		{
			"other lines", "-L\nip addr add 10.9.0.1/24 dev eth0\n-A \u2013t 10.9.0.1:80\n-A -t " + strings.Repeat("1", 1024), "",
			[]string{
				"rules:1: list does not change the table",
				"rules:2: not an ipvsadm command: the first option must be one such as -A or -a",
				"rules:3: the character U+2013 is not ASCII; type the line again with plain spaces, hyphens and quotes",
				"rules:4: the line is longer than the limit of 1024 bytes",
			},
		},
		{
			"twice", "-A -t 10.9.0.1:80\n-A -t 10.9.0.1:80 -s rr\n-a -t 10.9.0.2:80 -r 10.9.1.1\n-d -t 10.9.0.1:80 -r 10.9.1.1\n", "-A -t 10.9.0.1:80 -s wlc\n",
			[]string{"rules:2: Service already exists", "rules:3: Service not defined", "rules:4: No such destination"},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			doc, notes := read(t, tt.text)
			if diff := cmp.Diff(tt.notes, notes); diff != "" {
				t.Errorf("notes (-want +got)\n%s", diff)
			}
			table, err := doc.Table()
			if err != nil {
				t.Fatal(err)
			}
			var b strings.Builder
			if err := ipvsadm.Write(&b, table); err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(tt.want, b.String()); diff != "" {
				t.Errorf("table (-want +got)\n%s", diff)
			}
		})
	}
}

func TestReadSettings(t *testing.T) {
	doc, notes := read(t, `--set 900 0 30
--set 0 60 0
--start-daemon master --mcast-interface eth1 --syncid 7 --mcast-port 9000
--start-daemon=backup --mcast-interface=eth1 --syncid=7 --mcast-port=9000
--start-daemon backup --syncid 8
`)
	if want := (ipvs.Timeouts{TCP: 900, TCPFin: 60, UDP: 30}); doc.Timeouts == nil || *doc.Timeouts != want {
		t.Errorf("timeouts %+v", doc.Timeouts)
	}
	if want := (ipvs.Sync{ID: 7, Port: 9000}); doc.Sync == nil || *doc.Sync != want {
		t.Errorf("sync %+v", doc.Sync)
	}
	want := []string{
		"rules:3: set sync.interface to eth1 in the configuration of this host's agent",
		"rules:5: an earlier daemon has other settings; a cluster has the same for all",
	}
	if !slices.Equal(notes, want) {
		t.Errorf("notes %q", notes)
	}
}

func TestNotePointsAtTheWord(t *testing.T) {
	_, notes, _ := ipvsadm.Read([]byte("\tipvsadm -a  -t 10.9.0.1:80 -w many -r 10.9.1.1\n"), "rules", nil)
	if len(notes) != 1 || notes[0].Column != 32 {
		t.Errorf("notes %+v", notes)
	}
}

// FuzzRead checks that any input gives a valid table, which is read back from its written form.
func FuzzRead(f *testing.F) {
	for _, file := range []string{"testdata/saved", "testdata/commands"} {
		data, err := os.ReadFile(file)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(string(data))
	}
	f.Add("--set 1 2 3\n--start-daemon master --mcast-group=ff02::81 --syncid 3\n-C\n-Ln --stats\n")
	f.Fuzz(func(t *testing.T, text string) {
		doc, _, _ := ipvsadm.Read([]byte(text), "rules", fewNames{})
		table, err := doc.Table()
		if err != nil {
			t.Fatalf("the table is invalid: %v", err)
		}
		var b strings.Builder
		if err := ipvsadm.Write(&b, table); err != nil {
			t.Fatal(err)
		}
		again, _ := read(t, b.String())
		got, err := again.Table()
		if err != nil || !got.Bare().Equal(table.Bare()) {
			t.Errorf("%v: %s\nis read as %+v", err, b.String(), again.Services)
		}
	})
}
