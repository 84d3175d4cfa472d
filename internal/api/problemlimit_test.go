package api_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

func TestAProblemQuotesLittle(t *testing.T) {
	long := strings.Repeat("x", 1<<20)
	p := api.NewProblem(api.Invalid, "the name "+long+" is too long")
	p.Errors = []api.FieldError{{Field: long, Reason: long}}
	text, err := json.Marshal(p)
	if err != nil || len(text) > 1<<16 || !strings.Contains(string(text), "the name x") || !strings.Contains(string(text), "x is too long") {
		t.Errorf("%v, %d bytes: %.100s", err, len(text), text)
	}
}
