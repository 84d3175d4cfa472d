package syntax

import (
	"errors"
	"fmt"
	"path"
	"strings"
)

// includedPattern returns the pattern of an include line, and false for other lines.
func includedPattern(text string) (string, bool) {
	word, pattern, _ := strings.Cut(strings.ReplaceAll(text, "\t", " "), " ")
	kind, ok := strings.CutPrefix(word, "include")
	pattern = strings.TrimSpace(pattern)
	if !ok || pattern == "" || len(kind) > 1 || kind != "" && !strings.Contains("rmwba", kind) {
		return "", false
	}
	return pattern, true
}

// include lets the files that match pattern be read next. The pattern is relative to the directory of
// the file in l.
func (r *reader) include(l Line, pattern string) {
	patterns := expandBraces(pattern)
	if len(patterns) == 0 {
		r.notes.Omit(l, "include", "the braces stand for more than %d patterns, so no file is read", maxIncludes)
	}
	var names []string
	for _, one := range patterns {
		if !path.IsAbs(one) {
			one = path.Join(path.Dir(l.File), one)
		}
		found, err := r.files.Glob(one)
		switch {
		case err != nil:
			r.notes.Omit(l, "include", "the pattern is not valid: %v", err)
		case len(found) == 0:
			r.noteUnmatched(l, one)
		}
		names = append(names, found...)
		if r.included += max(len(found), 1); r.included > maxFiles {
			r.err = fmt.Errorf("the configuration includes files more than %d times", maxFiles)
			return
		}
	}
	r.sources = append(r.sources, &lines{at: input{Line: l}, names: names})
}

// noteUnmatched tells an empty directory, which is normal, from files that have not been copied here.
func (r *reader) noteUnmatched(l Line, pattern string) {
	if dirs, _ := r.files.Glob(path.Dir(pattern)); len(dirs) > 0 && strings.ContainsAny(path.Base(pattern), "*?[") {
		r.notes.Ignored(l, "include", "no file matches %s; if keepalived finds some, run the import where they are", pattern)
		return
	}
	r.notes.Omit(l, "include", "no file matches %s; run the import where these files are, or delete the line", pattern)
}

// openNext opens the next file of an include line.
func (r *reader) openNext(list *lines) {
	name, l := list.names[0], list.at.Line
	list.names = list.names[1:]
	depth := 0
	for _, open := range r.sources {
		if open.file == "" {
			continue
		}
		if depth++; path.Clean(open.file) == path.Clean(name) {
			r.notes.Omit(l, "include", "%s includes itself, so it is not read again", name)
			return
		}
	}
	if depth >= maxIncludes {
		r.err = fmt.Errorf("%s is nested more than %d files deep; does a file include itself?", name, maxIncludes)
		return
	}
	switch data, err := r.files.Read(name); {
	case errors.Is(err, ErrSkipped):
		r.notes.Ignored(l, "include", "%s is not read: %v", name, err)
	case err != nil:
		r.notes.Omit(l, "include", "%s is not read: %v", name, err)
	default:
		if err := r.open(name, data); err != nil {
			r.notes.Omit(l, "include", "%s is not read: it %v", name, err)
		}
	}
}

// expandBraces returns the patterns of a{b,c}d: abd and acd. It returns nil if they are too many.
func expandBraces(pattern string) []string {
	done, rest := []string{}, []string{pattern}
	for len(rest) > 0 && len(done)+len(rest) <= maxIncludes {
		one := rest[0]
		rest = rest[1:]
		open := strings.LastIndexByte(one, '{') // the innermost pair
		end := -1
		if open >= 0 {
			end = strings.IndexByte(one[open:], '}')
		}
		if end < 0 {
			done = append(done, one)
			continue
		}
		var expanded []string
		for word := range strings.SplitSeq(one[open+1:open+end], ",") {
			expanded = append(expanded, one[:open]+word+one[open+end+1:])
		}
		rest = append(expanded, rest...)
	}
	if len(rest) > 0 {
		return nil
	}
	return done
}
