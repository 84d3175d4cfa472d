package servers

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

const fourServers = "checks: {tcp: {tcp: {}}}\nservices: [{service: \"tcp://10.9.0.100:80\", checks: [tcp], %s}]"

// tell probes once a second until no event is due, and returns the events.
func (w *ward) tell(watch *serverWatch, sick string) string {
	var told []string
	for {
		w.now = w.now.Add(time.Second)
		event, more := watch.look(w.probe(sick), w.now)
		if event != nil {
			told = append(told, event.Kind+" "+event.Cause)
		}
		if !more || event == nil {
			return strings.Join(told, "\n")
		}
	}
}

func TestServerEvents(t *testing.T) {
	w := newWard(t, fmt.Sprintf(fourServers, destinations(21, 22, 23, 24)))
	var watch serverWatch
	watch.begin(w.probe(""))
	for _, step := range []struct{ sick, want string }{
		{"", ""},
		{"21=timeout 22=refused 23=timeout", "servers-down 2 servers down: timeout; first 10.9.0.21:80\nservers-down 10.9.0.22:80 is down: refused"},
		{"21=refused 22=refused 23=timeout", ""}, // a new reason is not an event
		{"21=timeout 23=timeout", "servers-up 10.9.0.22:80 is up after 2 s"},
		{"", "servers-up 2 servers up; first 10.9.0.21:80"},
		{"", ""},
	} {
		if diff := cmp.Diff(step.want, w.tell(&watch, step.sick)); diff != "" {
			t.Fatalf("%q (-want +got)\n%s", step.sick, diff)
		}
	}

	w.tell(&watch, "21=timeout 22=timeout")
	w.apply(fmt.Sprintf(fourServers, destinations(22, 23, 24)))
	if got := w.tell(&watch, "22=timeout"); got != "" {
		t.Errorf("a removed server: %s", got)
	}
}

// TestServerEventsOfASuccessor: the new active director does not repeat what the former one reported.
func TestServerEventsOfASuccessor(t *testing.T) {
	w := newWard(t, fmt.Sprintf(fourServers, destinations(21, 22, 23, 24)))
	s := w.probe("21=timeout")
	s.adopted = &s.verdicts
	var watch serverWatch
	watch.begin(s)
	if got, want := w.tell(&watch, "21=timeout 22=timeout"), "servers-down 10.9.0.22:80 is down: timeout"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
	if got := w.tell(&watch, "22=timeout"); !strings.HasPrefix(got, "servers-up 10.9.0.21:80 is up after ") {
		t.Errorf("%q", got)
	}
}

// TestRestlessServers: a server that flaps every second leaves room for other events.
func TestRestlessServers(t *testing.T) {
	w := newWard(t, fmt.Sprintf(fourServers, destinations(21, 22, 23, 24)))
	var watch serverWatch
	watch.begin(w.probe(""))
	count := 0
	for i := range 600 {
		w.now = w.now.Add(time.Second)
		if event, _ := watch.look(w.probe([]string{"", "21=timeout"}[i%2]), w.now); event != nil {
			count++
		}
	}
	if count < 50 || count > 100 {
		t.Errorf("%d events in 10 minutes", count)
	}
}

func TestAServerOfAnEditedListComesUp(t *testing.T) {
	const list = `{checks: {tcp: {tcp: {}, port: 80}}, services: [{service: "tcp://10.9.0.100:%s", checks: [tcp], destinations: [{address: 10.9.0.21}, {address: 10.9.0.22}]}]}`
	w := newWard(t, fmt.Sprintf(list, "80,443"))
	var watch serverWatch
	watch.begin(w.probe(""))
	w.tell(&watch, "21=timeout")
	w.apply(fmt.Sprintf(list, "80,443,8443"))
	if got := w.tell(&watch, "21=timeout") + w.tell(&watch, ""); !strings.HasPrefix(got, "servers-up 10.9.0.21") {
		t.Errorf("the events are %q", got)
	}
}

func TestServerEventHasTheTimeOfItsVerdict(t *testing.T) {
	w := newWard(t, fmt.Sprintf(fourServers, destinations(21, 22)))
	var watch serverWatch
	watch.begin(w.probe(""))
	s := w.probe("21=timeout")
	s.judgedAt = w.now
	if event, _ := watch.look(s, w.now.Add(surveyDelay)); event == nil || !event.Time.Equal(w.now) {
		t.Errorf("%+v, want it at %v", event, w.now)
	}

	var c Checker
	c.newest.Store(s)
	for v := range s.verdicts.All() {
		if got, want := c.WhyDown(v.Key), "10.9.0.21:80 is down: timeout"; got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
