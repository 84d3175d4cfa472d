package judge_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/health/judge"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestService(t *testing.T) {
	s := runScript(t, `
		service 0 checks=disk,web slow=30s 1 2 3 4 5 6=
		web 1+ 2+ 3+ 4+
		disk 1+ 2+ 3+ 4+ 5-
		after 1m
		web 1- 2-
		after 1m
		web 2+
		define disk=/typo
		after 1m
		disk 3-
		after 1m
		web 3+
		service 1 checks=new,web 7
		new 7+
		after 1m
		web 7+`)
	start := time.Unix(1e9, 0)
	want := []judge.Server{
		{Share: 0, Check: "web", Since: start.Add(time.Minute), Reason: "404"},
		{Share: 100, Check: "disk", New: true},
		{Share: 100, Check: "disk", Withheld: true, Since: start.Add(3 * time.Minute), Reason: "404"},
		{Share: 100, Check: "disk", New: true},
		{Share: 0, Check: "disk", New: true},
		{Share: 100},
	}
	for i, got := range s.judge.Service(key("0")) {
		want[i].Address = server(fmt.Sprint(i + 1))
		if got != want[i] {
			t.Errorf("got  %+v\nwant %+v", got, want[i])
		}
	}
	if got := s.judge.Service(key("1"))[0]; got.Check != "web" || !got.Since.Equal(s.now) {
		t.Errorf("got %+v, want the newest state, of web", got)
	}
	if s.judge.Service(ipvs.ServiceKey{}) != nil {
		t.Error("a service that does not exist has servers")
	}
	s.run(t, "web 1+")
	if got, want := s.judge.Service(key("0"))[0].SlowEnd, s.now.Add(30*time.Second); !got.Equal(want) {
		t.Errorf("the slow start ends at %v, want %v", got, want)
	}
}
