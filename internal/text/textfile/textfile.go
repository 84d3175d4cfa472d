// Package textfile turns the files that people write into text. Every reader of such a file passes its bytes to Decode,
// after its own checks of size and permissions.
package textfile

import (
	"bytes"
	"errors"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
)

// ErrBinary is the error for a file with NUL bytes.
var ErrBinary = errors.New("is not text, because it has NUL bytes; save it as UTF-8, or if it is compressed, unpack it first")

var (
	errDamaged  = errors.New("begins as UTF-16, but is damaged or continues in another encoding; save it as UTF-8")
	errLineEnds = errors.New("has lines that end with CR alone; save it with the line ends of Unix (LF) or Windows (CR LF)")
)

const mark = "\ufeff"

// laterMarks matches the byte order marks that cat leaves where it joins files.
var laterMarks = lazy.MustCompile("(?m)^" + mark + "+")

// Decode returns the text of a file, without byte order marks at the start of its lines. A file that begins with the
// mark of UTF-16 becomes UTF-8. In any other, all bytes stay, also those of a comment in Latin-1.
//
// The error says why the file is not text, and how to save it. It quotes nothing, and is worded to follow the file's name.
// The text comes with it, for callers that only search it.
func Decode(data []byte) ([]byte, error) {
	text, err := convert(data)
	if err != nil {
		return text, err
	}
	return text, check(text)
}

func convert(data []byte) ([]byte, error) {
	text, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), data)
	if err != nil {
		return text, err
	}

	// The library silently replaces what is not UTF-16, which would change a password. U+FFFE is a mark in the other byte order.
	if isUTF16(data) && bytes.ContainsAny(text, "\ufffd\ufffe") {
		return text, errDamaged
	}

	if bytes.Contains(text, []byte(mark)) {
		text = laterMarks().ReplaceAll(text, nil)
	}
	return text, nil
}

func isUTF16(data []byte) bool {
	return bytes.HasPrefix(data, []byte("\xff\xfe")) || bytes.HasPrefix(data, []byte("\xfe\xff"))
}

// check refuses what a parser could misread: UTF-16 without a mark, and lines that it would take for one.
func check(text []byte) error {
	lines := bytes.TrimSpace(text)
	switch {
	case bytes.IndexByte(lines, 0) >= 0:
		return ErrBinary
	case bytes.IndexByte(lines, '\r') >= 0 && bytes.IndexByte(lines, '\n') < 0:
		return errLineEnds
	}
	return nil
}
