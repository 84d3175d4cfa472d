package configs

import (
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
	"github.com/ipvs-ha/ipvs-ha/internal/text/source"
)

// otherFormats recognizes the files that are mistaken for a table or a configuration. In the advice, FILE
// stands for the file.
var otherFormats = []struct {
	sign   lazy.Regexp
	advice string
}{
	{
		lazy.MustCompile(`(?m)^[ \t]*(global_defs|vrrp_(instance|script|sync_group)|virtual_server(_group)?)([ \t]+[^:\s]|\s*\{)`),
		"is a keepalived configuration; to convert it, run: ipvs-ha import keepalived FILE",
	},
	{
		lazy.MustCompile(`(?m)(^[ \t]*|ipvsadm[ \t]+)(-[Aa]|--add-service|--add-server)[ \t]+(-[tuf]|--\w+-service)\b`),
		"has ipvsadm rules; to convert them, run: ipvs-ha import ipvsadm FILE",
	},
	{lazy.MustCompile(`(?m)^IP Virtual Server version`), "is a listing of ipvsadm; to convert the kernel's table, run: ipvsadm-save -n | ipvs-ha import ipvsadm -"},
}

// otherKind says what the file is instead of the table or configuration that was asked for, and what to do with
// it. It returns "" if the file may be of the right kind.
func (f *file) otherKind() string {
	has := func(name string) bool { key, _ := pair(f.root, name); return key != nil }
	if f.root != nil && f.root.Kind == yaml.MappingNode {
		switch table, config := has("services"), has("cluster"); {
		case f.isTable && config && !table:
			return "is the configuration of an agent, not a table; it is for ipvs-ha agent --config, and ipvs-ha get prints a table"
		case !f.isTable && table && !config:
			return "is a table, not the configuration of an agent; it is for ipvs-ha apply -f, and ipvs-ha setup writes a configuration"
		case table || config || has("checks") || has("vips") || has("groups") || has("sync") || has("timeouts"):
			return ""
		}
	}
	head := f.text[:min(len(f.text), 64<<10)]
	if len(f.errs) > 0 && ownKey().Match(head) {
		return ""
	}
	for _, format := range otherFormats {
		if format.sign().Match(head) {
			return strings.Replace(format.advice, "FILE", f.name, 1)
		}
	}
	return ""
}

var (
	ownKey       = lazy.MustCompile(`(?m)^(services|cluster):`)
	quoted       = lazy.MustCompile(`"(\\.|[^"\\])*"|'[^']*'`)
	otherComment = lazy.MustCompile(`^(//|/\*|;|<!--)|[,{}\[\]"\d]\s*(//|/\*)|(true|false|null)\s+(//|/\*)|:\s+/\*.*\*/`)
	placeholder  = lazy.MustCompile(`\{\{[^{}]*\}\}|\{%.*?%\}|<%.*?%>|\$\{\w[^{}]*\}|\$[A-Z][A-Z0-9_]+`)
)

// cause names what a line with a mistake has that is hard to see, or that was meant for another program. It
// returns "" if there is nothing, or if the line is so long that it would be a guess.
func cause(line string) string {
	if len(line) > 500 || strings.HasPrefix(strings.TrimSpace(line), "#") {
		return ""
	}
	line, _, _ = strings.Cut(line, " #")
	if placeholder().MatchString(line) { // not quoted: it may be part of a password
		return "a placeholder: render the template first"
	}
	switch text := strings.TrimSpace(line); {
	case strings.HasPrefix(text, "```"):
		return "a fence of Markdown: remove the line"
	case otherComment().MatchString(quoted().ReplaceAllString(text, `""`)):
		return "a comment of another language, which neither JSON nor YAML has: remove it, or begin it with #"
	}
	return source.Hidden(line)
}
