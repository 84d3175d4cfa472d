package health

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"syscall"
)

// response is what a check needs of an HTTP response.
type response struct {
	line   string // such as "HTTP/1.1 200 OK"
	status int
	body   io.Reader
}

// readResponse returns the first response that is not informational. r must have a limit.
// http.ReadResponse refuses answers that haproxy and curl accept, because it must be safe for proxies.
func readResponse(r io.Reader, method string) (response, error) {
	reader := bufio.NewReader(r)
	for {
		line, err := readLine(reader)
		if err != nil {
			return response{}, err
		}
		if line == "" {
			continue
		}
		answer := response{line: line, body: http.NoBody}
		if words := strings.Fields(line); len(words) > 1 && strings.HasPrefix(line, "HTTP/") && len(words[1]) == 3 {
			answer.status, _ = strconv.Atoi(words[1])
		}
		if answer.status < 100 {
			return answer, fmt.Errorf("malformed HTTP response %s", quote(line))
		}
		length, chunked, err := readHeaders(reader)
		switch {
		case err != nil:
			return answer, err
		case answer.status < 200 && answer.status != http.StatusSwitchingProtocols:
			continue
		case method == http.MethodHead, answer.status < 200, answer.status == http.StatusNoContent, answer.status == http.StatusNotModified:
		case chunked && !strings.HasPrefix(line, "HTTP/1.0"):
			answer.body = &chunkedBody{from: reader}
		case length >= 0:
			answer.body = &sizedBody{io.LimitedReader{R: reader, N: length}}
		default:
			answer.body = openBody{reader}
		}
		return answer, nil
	}
}

func readLine(r *bufio.Reader) (string, error) {
	line, err := r.ReadString('\n')
	return strings.TrimRight(line, "\r\n"), err
}

// readHeaders returns how the body ends. The length is -1 if the headers have none. A line without a colon, an invalid
// Content-Length, or several lengths that disagree fail the check.
func readHeaders(r *bufio.Reader) (length int64, chunked bool, err error) {
	length = -1
	for {
		line, err := readLine(r)
		if err != nil || line == "" {
			return length, chunked, err
		}
		name, values, found := strings.Cut(line, ":")
		switch {
		case line[0] == ' ' || line[0] == '\t': // continues the line before
		case !found:
			return 0, false, fmt.Errorf("malformed HTTP header %s", quote(line))
		case strings.EqualFold(name, "Transfer-Encoding"):
			chunked = strings.EqualFold(strings.TrimSpace(values[strings.LastIndex(values, ",")+1:]), "chunked")
		case strings.EqualFold(name, "Content-Length"):
			for value := range strings.SplitSeq(values, ",") {
				n, err := strconv.ParseUint(strings.TrimSpace(value), 10, 63)
				if err != nil {
					return 0, false, fmt.Errorf("malformed HTTP header %s", quote(line))
				}
				if length >= 0 && length != int64(n) {
					return 0, false, fmt.Errorf("the answer has two lengths, %d and %d", length, n)
				}
				length = int64(n)
			}
		}
	}
}

// sizedBody is a body with a Content-Length.
type sizedBody struct{ io.LimitedReader }

func (b *sizedBody) Read(p []byte) (int, error) {
	n, err := b.LimitedReader.Read(p)
	if err == io.EOF && b.N > 0 {
		err = io.ErrUnexpectedEOF
	}
	return n, err
}

// chunkedBody also accepts lines that end without CR, which net/http does not.
type chunkedBody struct {
	from  *bufio.Reader
	chunk sizedBody
	err   error
}

func (b *chunkedBody) Read(p []byte) (int, error) {
	for b.chunk.N == 0 && b.err == nil {
		b.err = b.next()
	}
	if b.err != nil {
		return 0, b.err
	}
	n, err := b.chunk.Read(p)
	if err == io.EOF { // only the last chunk ends the body
		err = nil
	}
	return n, err
}

// next reads a line between two chunks.
func (b *chunkedBody) next() error {
	line, err := readLine(b.from)
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	if err != nil || line == "" {
		return err
	}
	digits, _, _ := strings.Cut(line, ";")
	size, err := strconv.ParseUint(strings.TrimSpace(digits), 16, 63)
	switch {
	case err != nil:
		return fmt.Errorf("malformed HTTP chunk %s", quote(line))
	case size == 0:
		return io.EOF
	}
	b.chunk.R, b.chunk.N = b.from, int64(size)
	return nil
}

// openBody ends with the connection. That is a reset if the server has not read the request, as with
// scripts behind inetd.
type openBody struct{ io.Reader }

func (b openBody) Read(p []byte) (int, error) {
	n, err := b.Reader.Read(p)
	if errors.Is(err, syscall.ECONNRESET) {
		err = io.EOF
	}
	return n, err
}
