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
		if err := explainOlder(NewProblem(Invalid, text)); KindOf(err) != Refused || !strings.Contains(err.Error(), "one owner, but the agent runs an older release") {
			t.Errorf("%s: %v", text, err)
		}
	}
}
