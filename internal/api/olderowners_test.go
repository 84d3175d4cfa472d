package api

import (
	"strings"
	"testing"
)

// The texts are those of be7b6915.
func TestAnAgentWithOnlyAnycastGroups(t *testing.T) {
	for _, text := range []string{
		"groups.web: needs everywhere: true, because only anycast groups are supported; list addresses",
		"groups.web: json: cannot unmarshal object into Go struct field groupDocument.vips of type netip.Addr",
		`groups.web: json: unknown field "prefer"`,
	} {
		if err := new(Client).explainOlder(t.Context(), NewProblem(Invalid, text)); KindOf(err) != Refused || !strings.Contains(err.Error(), "one owner, but the agent runs an older release") {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestOlderAgentsAndLists(t *testing.T) {
	client := firstRelease(t, map[string]string{"/v1/table": `{"node":"d1","table":{"services":[]}}`})
	for text, older := range map[string]bool{
		`snat: must be auto or a list of one address`:                                                         true,
		`snat: must be auto or a list of addresses`:                                                           false,
		`json: unknown field "snat"`:                                                                          true,
		`service "tcp+udp://10.9.0.1:53": unknown scheme "tcp+udp"; must be tcp`:                              true,
		`"10.9.0.1:80,443" is not ADDRESS:PORT or [IPv6]:PORT: port "80,443" is not a number from 0 to 65535`: true,
		`"10.9.0.1:70000" is not ADDRESS:PORT or [IPv6]:PORT: port "70000" is not a number from 0 to 65535`:   false,
	} {
		if err := client.explainOlder(t.Context(), NewProblem(Invalid, text)); strings.Contains(err.Error(), "older release") != older {
			t.Errorf("%s: %v", text, err)
		}
	}
}
