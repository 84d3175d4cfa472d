package source

import (
	"bytes"
	"encoding/binary"
	"unicode/utf16"
	"unicode/utf8"
)

// Decode returns the text of a file as editors on other systems save it: it converts UTF-16 to UTF-8, drops a
// byte order mark, and turns carriage returns into newlines if the text has none. Other bytes stay, also invalid ones.
// The result may share memory with data.
func Decode(data []byte) []byte {
	if order := utf16Order(data); order != nil {
		text := make([]byte, 0, len(data)/2)
		for ; len(data) > 0; data = data[2:] {
			r := rune(order.Uint16(data))
			if utf16.IsSurrogate(r) && len(data) >= 4 {
				if r = utf16.DecodeRune(r, rune(order.Uint16(data[2:]))); r != utf8.RuneError {
					data = data[2:]
				}
			}
			text = utf8.AppendRune(text, r)
		}
		data = text
	}
	data = bytes.TrimPrefix(data, []byte("\ufeff"))
	if bytes.IndexByte(data, '\n') < 0 && bytes.IndexByte(data, '\r') >= 0 {
		return bytes.ReplaceAll(data, []byte("\r"), []byte("\n"))
	}
	return data
}

// utf16Order returns the byte order of data, or nil if it is not UTF-16. Without a byte order mark, the
// text must begin with two ASCII characters.
func utf16Order(data []byte) binary.ByteOrder {
	if len(data) < 2 || len(data)%2 != 0 {
		return nil
	}
	for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
		ascii := func(i int) bool { return len(data) > i && order.Uint16(data[i:])-1 < utf8.RuneSelf-1 }
		if order.Uint16(data) == 0xfeff || ascii(0) && ascii(2) {
			return order
		}
	}
	return nil
}
