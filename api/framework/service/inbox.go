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

// Inbox is a mailbox whose messages a service processes.
type Inbox struct {
	// Mailbox is the ID of the mailbox.
	Mailbox string
	// Workflows lists those that the service accepts. If NeedsReferences is set, a message must also have a subject and a
	// local ID. The upload of any other message is rejected.
	Workflows       []string
	NeedsReferences bool
	// Receive is called at least once for each message. If it succeeds, the message is acknowledged; otherwise it is
	// delivered again later.
	Receive func(context.Context, InboundMessage) error
}

// InboundMessage is a message that arrived in a service's mailbox.
type InboundMessage struct {
	// ID identifies the message. From.Application is the sender's mailbox.
	ID   string
	From access.Caller

	Workflow, Subject string
	// LocalID is the sender's reference for the message.
	LocalID string
	Arrived time.Time
	// Body is the decompressed message. The sender controls its size, so limit how much you read.
	Body io.Reader
	// RawBody reads the concatenated chunks from an offset, without decompressing them.
	RawBody func(offset int64) io.Reader
	// CountAhead counts, up to a few hundred, the unacknowledged messages that this one must wait for: the sender's earlier
	// messages, and the one with the ID running. It fails if this message has been acknowledged.
	CountAhead func(ctx context.Context, running string) (int, error)
	// Reply sends a reply with the same workflow and references. It is idempotent, and does nothing if the sender's
	// mailbox has been deleted.
	Reply func(ctx context.Context, body io.Reader) error
	// ReplyInChunks is like Reply, with another workflow and for a reply that may take several time slices. Each call
	// sends the first missing chunk, counting from 1, and reports whether the reply is complete. A chunk has 1 byte to
	// 100 MiB.
	ReplyInChunks func(ctx context.Context, workflow string, chunks int, chunk func(n int) io.Reader) (whole bool, err error)
	// RedeliverAfter asks for the message to be delivered again after a delay, instead of being acknowledged. It is for work
	// that exceeds the 30 seconds that Receive has.
	RedeliverAfter func(after time.Duration)
}

// IsCorruptGzip reports whether err means that a message is not valid gzip, so that a retry would not help.
func IsCorruptGzip(err error) bool {
	var corrupt flate.CorruptInputError
	return errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, gzip.ErrHeader) || errors.Is(err, gzip.ErrChecksum) || errors.As(err, &corrupt)
}
