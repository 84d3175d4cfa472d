package syntax

import (
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/text/source"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// CommentOf returns the comment of a virtual server or a real server in l for the table. It leaves out
// comments that are disabled settings, decoration or too long.
func CommentOf(l Line) string {
	var parts []string
	for text := range strings.SplitSeq(l.comment, "\n") {
		text = strings.Trim(text, "#!=*-~+ \t")
		if text == "" {
			continue
		}
		if strings.ContainsAny(text, "{}") || isSetting(text) {
			return ""
		}
		parts = append(parts, text)
	}
	comment := strings.Join(strings.Fields(strings.Join(parts, " ")), " ")
	if ipvs.CheckText(comment, ipvs.MaxComment) != nil || source.Escape(comment) != comment {
		return ""
	}
	return comment
}

// isSetting reports whether text begins with a keyword and at most three arguments.
func isSetting(text string) bool {
	list := strings.Fields(text)
	if len(list) > 4 {
		return false
	}
	for _, b := range []block{virtualServerBlock, realServerBlock, httpBlock, urlBlock, checkerRoot, routerRoot} {
		if _, known := b[list[0]]; known {
			return true
		}
	}
	return false
}
