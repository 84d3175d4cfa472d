package peer

import "errors"

var (
	// ErrRefused is returned when a node refuses a connection or a request. The error's
	// text gives the reason.
	ErrRefused = NewError("refused", "refused")
	// ErrTooLarge is returned for a message that exceeds its limit.
	ErrTooLarge = NewError("too-large", "too large")
	// ErrNotSent is returned by [Client.Do] and [Client.Receive] when the peer has definitely not
	// received the request.
	ErrNotSent = errors.New("not sent")
	// ErrStale is returned by a connection from [Streams] when the peer has closed it since
	// the last message. The new message was not sent.
	ErrStale = errors.New("connection closed by the peer")
)

// codeFailed is the code of an answer whose error has no code of its own.
const codeFailed = "failed"

// NewError returns an error that errors.Is still recognizes after it has crossed the
// network: if a peer answers a request with an error that wraps it, the error that
// [Client.Do] returns matches it too.
//
// The code must be unique. It must never change, because nodes running different versions
// exchange it.
func NewError(code, text string) error { return &codedError{code, text} }

// Code returns the code of the first error in err's tree that came from [NewError] or from
// a peer, and "" if there is none. Every error from a peer has a code.
func Code(err error) string {
	if coded, ok := errors.AsType[interface {
		error
		errorCode() string
	}](err); ok {
		return coded.errorCode()
	}
	return ""
}

type codedError struct{ code, text string }

func (e *codedError) Error() string { return e.text }

func (e *codedError) errorCode() string { return e.code }

// A remoteError is an error that a peer answered with.
type remoteError struct{ code, text string }

func (e *remoteError) Error() string { return e.text }

func (e *remoteError) errorCode() string { return e.code }

// Is reports whether target has the same code.
func (e *remoteError) Is(target error) bool {
	known, ok := target.(*codedError)
	return ok && known.code == e.code
}
