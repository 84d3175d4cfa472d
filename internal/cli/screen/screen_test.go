package screen

import (
	"strings"
	"testing"
)

func TestFit(t *testing.T) {
	head, table := []string{"one two three"}, []string{"columns", "1", "2", "3", "4", "5", "6"}
	for _, tt := range []struct {
		selected, width, height int
		want                    string
	}{
		{1, 20, 10, "one two three|columns|1|2|3|4|5|6"},
		{1, 20, 5, "one two three|columns|1|2|3"},
		{4, 20, 5, "one two three|columns|3|4|5"},
		{6, 20, 5, "one two three|columns|4|5|6"},
		{6, 4, 10, "one|two|thre|e|colu|2|3|4|5|6"},
		{6, 4, 2, "one|two"},
	} {
		if got := strings.Join(fit(head, table, tt.selected, tt.width, tt.height), "|"); got != tt.want {
			t.Errorf("row %d on a screen of %d x %d: got %s, want %s", tt.selected, tt.width, tt.height, got, tt.want)
		}
	}
}
