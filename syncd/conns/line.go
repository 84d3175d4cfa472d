package conns

import (
	"bytes"
	"errors"
	"math"
	"net/netip"
)

var errLine = errors.New("its columns are not those of a connection")

// A line is an entry of listFile or originsFile. Its slices point into the text, because there may be millions of lines.
type line struct {
	protocol     []byte
	client       netip.AddrPort
	target       []byte // the columns that many lines share; see parseTarget
	local        bool
	left         uint32 // seconds
	engine, data []byte
}

// These are the least widths of the columns (ip_vs_conn_seq_show). All but the first include the space before them. Addresses
// and ports are hexadecimal, with all leading zeros.
const (
	widthProtocol = len("TCP")
	width4        = len(" 0A090033")
	width6        = len(" 2001:0db8:0000:0000:0000:0000:0000:0051")
	widthPort     = len(" A0C4")
	widthState    = len(" ESTABLISHED")
	widthOrigin   = len(" LOCAL ")
	widthTime     = len("     899")
)

// parse reads one line, without allocating. origins means that it is one of originsFile.
func (l *line) parse(text []byte, origins bool) error {
	var ok bool
	l.protocol, text = column(text, widthProtocol)
	if l.client, text, ok = cutAddrPort(text); !ok {
		return errLine
	}

	width := addrPortWidth(text)
	width += addrPortWidth(text[width:])
	l.target, text = column(text, width+widthState)

	var word []byte
	if origins {
		word, text = column(text, widthOrigin)
		l.local = string(word) == " LOCAL "
		if !l.local && string(word) != " SYNC  " {
			return errLine
		}
	}

	word, text = column(text, widthTime)
	if l.left, ok = parseSeconds(word); !ok {
		return errLine
	}

	l.engine, l.data = nil, nil
	if len(text) > 0 {
		l.parseEngine(text)
	}
	return nil
}

// parseEngine reads what follows the time. A client chooses the data, which may contain anything.
func (l *line) parseEngine(text []byte) {
	var engine []byte
	for word := range bytes.FieldsSeq(text) {
		if engine != nil {
			l.engine, l.data = engine, word
			return
		}
		engine = word
	}
}

// parseTarget reads the target of a line.
func parseTarget(text []byte) (virtual, server netip.AddrPort, state []byte, err error) {
	virtual, text, hasVirtual := cutAddrPort(text)
	server, text, hasServer := cutAddrPort(text)
	if !hasVirtual || !hasServer {
		return virtual, server, nil, errLine
	}
	return virtual, server, bytes.TrimSpace(text), nil
}

// column cuts text at the first space from width on.
func column(text []byte, width int) (word, rest []byte) {
	end := min(width, len(text))
	for end < len(text) && text[end] != ' ' {
		end++
	}
	return text[:end], text[end:]
}

// addrPortWidth returns the length of the address and the port at the start of text, or 0 if it is too short.
func addrPortWidth(text []byte) int {
	switch {
	case len(text) > width4+widthPort && text[width4] == ' ':
		return width4 + widthPort
	case len(text) > width6+widthPort:
		return width6 + widthPort
	}
	return 0
}

// cutAddrPort reads the address and the port at the start of text. A space must follow them.
func cutAddrPort(text []byte) (a netip.AddrPort, rest []byte, ok bool) {
	width := addrPortWidth(text)
	if width == 0 || text[0] != ' ' || text[width-widthPort] != ' ' || text[width] != ' ' {
		return a, nil, false
	}

	port := hexGroup(text[width-widthPort+1:])
	all := port // is negative once a group is
	var address netip.Addr
	if width == width4+widthPort {
		high, low := hexGroup(text[1:]), hexGroup(text[5:])
		all |= high | low
		address = netip.AddrFrom4([4]byte{byte(high >> 8), byte(high), byte(low >> 8), byte(low)})
	} else {
		var sixteen [16]byte
		for i := range 8 {
			group := hexGroup(text[5*i+1:])
			if i > 0 && text[5*i] != ':' {
				return a, nil, false
			}
			all |= group
			sixteen[2*i], sixteen[2*i+1] = byte(group>>8), byte(group)
		}
		address = netip.AddrFrom16(sixteen)
	}
	return netip.AddrPortFrom(address, uint16(port)), text[width:], all >= 0
}

// hexGroup returns the value of the first four digits of text. It is negative if one of them is no hexadecimal digit.
func hexGroup(text []byte) int32 {
	_ = text[3]
	return int32(hexDigits[text[0]])<<12 | int32(hexDigits[text[1]])<<8 | int32(hexDigits[text[2]])<<4 | int32(hexDigits[text[3]])
}

// hexDigits has the value of each hexadecimal digit, and -1 for any other byte.
var hexDigits = func() (values [256]int8) {
	for i := range values {
		values[i] = -1
	}
	for value := range int8(16) {
		values["0123456789abcdef"[value]] = value
		values["0123456789ABCDEF"[value]] = value
	}
	return values
}()

// parseSeconds reads a decimal number. The kernel writes a negative time as a large one, which counts as 0.
func parseSeconds(word []byte) (seconds uint32, ok bool) {
	for len(word) > 0 && word[0] == ' ' {
		word = word[1:]
	}

	var n uint64
	for _, digit := range word {
		if digit < '0' || digit > '9' {
			return 0, false
		}
		n = min(10*n+uint64(digit-'0'), math.MaxUint32+1)
	}
	return uint32(n), len(word) > 0
}
