package service

import (
	"compress/flate"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"time"

	"vertebra/api/framework/access"
)

// Inbox is that mailbox, and what the service does with what arrives there.
type Inbox struct {
	// Mailbox is its id.
	Mailbox string
	// Receive is handed each message, at least once. An error has it handed again later; otherwise the message counts as
	// acknowledged.
	Receive func(context.Context, Letter) error
}

// Letter is a message that arrived in a service's mailbox.
type Letter struct {
	// ID is the message's. From is the sender, whose Application is its mailbox.
	ID   string
	From access.Caller

	Workflow, Subject string
	// LocalID is the sender's own name for it.
	LocalID string
	Arrived time.Time
	// Body is all of the message, unpacked. It has no end that the sender has not set: bound what you read of it.
	Body io.Reader
	// Stored reads the message from an offset on, as it was sent: the chunks one after the other, and not unpacked.
	Stored func(offset int64) io.Reader
	// Ahead counts, up to a few hundred, the messages that this one has to wait for: those that its sender has sent before and that
	// are not acknowledged, and the one with the id running, if that is not. It is an error to ask when this one is acknowledged.
	Ahead func(ctx context.Context, running string) (int, error)
	// Reply sends the sender a message under the same names. There is one reply however often it is sent, and none to a mailbox
	// that is gone.
	Reply func(ctx context.Context, body io.Reader) error
	// ReplyInChunks is Reply under another workflow, for what may be too large for one turn. Each call sends the first chunk that is
	// missing, counted from 1, and reports whether the reply is whole. A chunk has 1 byte to 100 MiB.
	ReplyInChunks func(ctx context.Context, workflow string, chunks int, chunk func(n int) io.Reader) (whole bool, err error)
	// Later is for work that takes more than the half minute that Receive has: if it returns no error, the message is not
	// acknowledged, and is handed over again after that time.
	Later func(after time.Duration)
}

// CannotUnpack reports whether reading a letter ended because it is not what gzip makes: trying again would not help.
func CannotUnpack(err error) bool {
	var corrupt flate.CorruptInputError
	return errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, gzip.ErrHeader) || errors.Is(err, gzip.ErrChecksum) || errors.As(err, &corrupt)
}
