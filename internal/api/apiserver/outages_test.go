package apiserver

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/spans"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func atMinute(n int) time.Time { return time.Unix(1e9, 0).Add(time.Duration(n) * time.Minute) }

// revised is an agent whose table has changed once, in minute 25.
type revised struct {
	api.Agent
	before, after ipvs.Table
}

func (r revised) Table(context.Context, bool) (api.TableView, error) {
	return api.TableView{Table: r.after}, nil
}

func (revised) History(context.Context) ([]api.Revision, error) {
	return []api.Revision{{Revision: 1}, {Revision: 2, Time: atMinute(25)}}, nil
}

func (r revised) RevisionChange(context.Context, uint64) (api.TableChange, error) {
	return api.ChangeBetween(r.before, r.after), nil
}

func TestOutagesOfOneService(t *testing.T) {
	tableWith := func(service string) ipvs.Table {
		doc, err := configs.ParseTable([]byte(`{vips: [10.9.0.100], groups: {b: {vips: [10.9.1.1]}}, services: [`+service+`,
			{service: "tcp://10.9.0.100:80", name: web}, {service: "tcp://10.9.1.1:80", name: shop}, {service: "fwmark://7"},
			{service: "tcp://10.9.0.100:8080,8081", name: list}]}`), "table")
		if err != nil {
			t.Fatal(err)
		}
		table, err := doc.Table()
		if err != nil {
			t.Fatal(err)
		}
		return table
	}
	agent := revised{
		before: tableWith(`{service: "udp://10.9.0.100:53", name: old}`),
		after:  tableWith(`{service: "tcp://10.9.0.100:25", name: new}`),
	}

	record := spans.Record{Now: atMinute(99), Members: []spans.Member{{Name: "d1"}}, Groups: []string{api.DefaultGroup}}
	add := func(from, to int, s spans.Span) {
		s.Node, s.Group, s.Start, s.End, s.Ending = "d1", api.DefaultGroup, atMinute(from), atMinute(to), spans.Closed
		record.Spans = append(record.Spans, s)
	}
	for from := 0; from < 40; from += 10 {
		add(from+1, from+10, spans.Span{Kind: spans.Serving})
		add(from+10, from+11, spans.Span{Kind: spans.Unable, Causes: []string{"x"}, Topics: []spans.Topic{{Partial: from == 30}}})
	}
	add(41, 99, spans.Span{Kind: spans.Serving})
	record.Spans[len(record.Spans)-1].Ending = spans.Open
	failed := []string{"tcp://10.9.0.100:80 web", "tcp://10.9.0.100:443", "tcp://10.9.0.100:8081 list", "tcp://10.9.2.2:80 gone"}
	for i, service := range failed {
		add(2+i, 3+i, spans.Span{Kind: spans.Down, Other: service})
	}
	add(50, 51, spans.Span{Kind: spans.Down})

	const groups = "nobody 10, nobody 20, nobody 30, "
	for asked, want := range map[string]string{
		"web":                        "partial 2, " + groups + "unknown 50",
		"tcp://10.9.0.100:80":        "partial 2, " + groups + "unknown 50",
		"tcp://10.9.0.100:443":       "partial 3, " + groups + "partial 40, unknown 50",
		"list":                       "partial 4, " + groups + "unknown 50",
		"tcp://10.9.0.100:8080,8081": "partial 4, " + groups + "unknown 50",
		"tcp://10.9.0.100:8080":      groups + "unknown 50",
		"gone":                       "partial 5, " + groups + "unknown 50",
		"old":                        "nobody 10, nobody 20",
		"new":                        "nobody 30, unknown 50",
		"fwmark://7":                 groups + "unknown 50",
		"shop":                       "",
		"wbe":                        `no service has the name "wbe"`,
		"tcp://10.9.9.9:80":          "tcp://10.9.9.9:80 is neither a service nor a port of a VIP",
		"tcp://web":                  "query parameter service",
	} {
		about, err := findSubject(t.Context(), agent, record, asked)
		if err != nil {
			if want == "" || !strings.HasPrefix(err.Error(), want) {
				t.Errorf("%s: %v, want %s", asked, err, want)
			}
			continue
		}

		var got []string
		for _, o := range outagesOf(record, about).Outages {
			got = append(got, fmt.Sprint(o.State, " ", o.Start.Sub(atMinute(0)).Minutes()))
		}
		if strings.Join(got, ", ") != want {
			t.Errorf("%s: %q, want %s", asked, got, want)
		}
	}
}
