package syntax

import (
	"strconv"
	"strings"
)

const spaces = " \t\f\v\r\n"

// words splits text at spaces. A part in double quotes is one word.
func words(text string) []string {
	var list []string
	for {
		text = strings.TrimLeft(text, spaces)
		if text == "" {
			return list
		}
		if inner, quoted := strings.CutPrefix(text, `"`); quoted {
			word, rest, closed := strings.Cut(inner, `"`)
			if !closed {
				return list
			}
			list, text = append(list, word), rest
			continue
		}
		end := strings.IndexAny(text, spaces+`"`)
		if end < 0 {
			end = len(text)
		}
		list, text = append(list, text[:end]), text[end:]
	}
}

// ShellWords splits text into words that may have parts in single or double quotes. With escapes, a
// backslash begins an escape sequence, otherwise it only protects the next character. It returns nil
// if a quote is not closed.
func ShellWords(text string, escapes bool) []string {
	var list []string
	var word strings.Builder
	quote, started := byte(0), false
	for i := 0; i < len(text); i++ {
		c := text[i]
		switch {
		case c == '\\' && i+1 == len(text):
			return nil
		case c == '\\' && escapes:
			decoded, length := escape(text[i+1:])
			word.WriteByte(decoded)
			i += length
			started = true
		case c == '\\':
			word.WriteString(text[i : i+2])
			i++
			started = true
		case quote != 0 && c == quote:
			quote = 0
		case quote != 0:
			word.WriteByte(c)
		case c == '"' || c == '\'':
			quote, started = c, true
		case strings.IndexByte(spaces, c) < 0:
			word.WriteByte(c)
			started = true
		case started:
			list = append(list, word.String())
			word.Reset()
			started = false
		}
	}
	if quote != 0 {
		return nil
	}
	if started {
		list = append(list, word.String())
	}
	return list
}

// escape returns the character of the escape sequence at the start of text, which is not empty and
// follows a backslash, and the length of the sequence.
func escape(text string) (byte, int) {
	digits := func(from, limit, base int) int {
		n := from
		for n < len(text) && n < limit {
			if _, err := strconv.ParseUint(text[n:n+1], base, 8); err != nil {
				break
			}
			n++
		}
		return n
	}
	if end := digits(1, 3, 16); text[0] == 'x' && end > 1 {
		n, _ := strconv.ParseUint(text[1:end], 16, 8) // only hexadecimal digits
		return byte(n), end
	}
	if end := digits(0, 3, 8); end > 0 {
		n, _ := strconv.ParseUint(text[:end], 8, 16) // only octal digits
		return byte(n), end
	}
	if text[0] == 'c' && len(text) > 1 {
		return text[1] & 0x1f, 2
	}
	if at := strings.IndexByte("abEfnrtv", text[0]); at >= 0 {
		return "\a\b\x1b\f\n\r\t\v"[at], 1
	}
	return text[0], 1
}

// scriptOf returns the command in a line like `notify "/path argument" user group`: its program and
// arguments, and the words after it. keepalived takes only the first word after the keyword, or the
// quoted part, as the command.
func scriptOf(text string) (args, rest []string) {
	list := ShellWords(text, false)
	if len(list) < 2 {
		return nil, nil
	}
	return ShellWords(list[1], true), list[2:]
}
