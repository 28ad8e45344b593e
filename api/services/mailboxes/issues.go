package mailboxes

import "fmt"

// Issue is a client error of the mailbox API.
type Issue struct {
	// Status is the HTTP status.
	Status int
	// Event names the failed activity, and Code is the API's error number. Both are optional.
	Event, Code string
	// Text describes the error. It contains no personal data.
	Text string
	// MessageID identifies the affected message, if any.
	MessageID string
	// If set, Detail becomes the response's Vertebra-Error-Detail.
	Detail string
}

// Error implements error.
func (i *Issue) Error() string { return "mailboxes: " + i.Text }

// of sets MessageID and returns i.
func (i *Issue) of(id string) *Issue {
	i.MessageID = id
	return i
}

// The values of Issue.Event.
const (
	eventSend     = "SEND"
	eventReceive  = "RECEIVE"
	eventTransfer = "TRANSFER"
	eventTracking = "TRACKING"
	eventAccess   = "AUTHENTICATION"
)

// Forbidden returns the error for failed authentication. It deliberately gives no reason.
func Forbidden() *Issue {
	return &Issue{Status: 403, Event: eventAccess, Text: "Authentication failed"}
}

func notYours(id string) *Issue {
	return (&Issue{Status: 403, Event: eventReceive, Text: "The message is not for this mailbox"}).of(id)
}

// MissingHeader returns the error for a handshake that lacks a required header.
func MissingHeader(name string) *Issue {
	return &Issue{Status: 400, Event: eventTransfer, Text: "Missing header " + name}
}

// BadHeader returns the error for an invalid header that is not part of a message.
func BadHeader(name string) *Issue {
	return &Issue{Status: 400, Event: eventTransfer, Text: "Invalid value of header " + name}
}

// NoSuchPath returns the error for a path that has no route.
func NoSuchPath() *Issue {
	return &Issue{Status: 404, Event: eventTransfer, Text: "There is nothing at this path"}
}

// WrongMethod returns the error for an unsupported method.
func WrongMethod() *Issue {
	return &Issue{Status: 405, Event: eventTransfer, Text: "The path does not have this method"}
}

// BadParameter returns the error for an invalid query parameter.
func BadParameter(name string) *Issue {
	return &Issue{Status: 400, Event: eventTransfer, Text: "Invalid value of parameter " + name}
}

func missingRecipient() *Issue {
	return &Issue{Status: 400, Event: eventSend, Code: "08", Text: "Missing to address: mex-to"}
}

func missingWorkflow() *Issue {
	return &Issue{Status: 400, Event: eventSend, Code: "06", Text: "Malformed control file: missing mex-WorkflowID"}
}

func malformedControl(name string) *Issue {
	return &Issue{Status: 400, Event: eventTransfer, Code: "06", Text: "Malformed control file: invalid header " + name}
}

// headerTooLong returns the error for a header that exceeds maxHeader.
func headerTooLong(name string) *Issue {
	issue := malformedControl(name)
	issue.Detail = fmt.Sprintf("the limit is %d bytes", maxHeader)
	return issue
}

func fromMismatch() *Issue {
	return &Issue{Status: 400, Event: eventSend, Code: "07", Text: "Invalid from address: it is another mailbox"}
}

func wrongType() *Issue {
	return &Issue{Status: 400, Event: eventSend, Code: "11", Text: "Invalid message type: only DATA can be sent"}
}

// UnknownRecipient returns the error for a message to an unregistered mailbox.
func UnknownRecipient() *Issue {
	return &Issue{Status: 417, Event: eventSend, Code: "12", Text: "Unregistered to address"}
}

// EmptyBody returns the error for a message or chunk without content.
func EmptyBody() *Issue {
	return &Issue{Status: 417, Event: eventSend, Code: "02", Text: "Data file is missing, inaccessible or empty"}
}

// BadChunkRange returns the error for a chunk range that is malformed or does not match its message.
func BadChunkRange() *Issue {
	return &Issue{Status: 417, Event: eventSend, Text: "Invalid chunk range",
		Detail: fmt.Sprintf("the range must be this chunk's number and the total, which is at most %d chunks", MaxChunks)}
}

// BadEncoding returns the error for an unsupported or incorrect content encoding.
func BadEncoding() *Issue {
	return &Issue{Status: 422, Event: eventSend, Text: "The content encoding is not gzip"}
}

// TooLarge returns the error for content that exceeds a limit.
func TooLarge(limit int64) *Issue {
	return &Issue{Status: 413, Event: eventSend,
		Text: fmt.Sprintf("The message or chunk is too large: the limit is %d bytes", limit)}
}

// tooManyUploads returns the error for too many concurrent uploads.
func tooManyUploads() *Issue {
	return &Issue{Status: 429, Event: eventTransfer, Text: "Too many transfers at once"}
}

// NoSuchMessage returns the error for an unknown message ID.
func NoSuchMessage(id string) *Issue {
	return (&Issue{Status: 404, Event: eventReceive, Code: "20", Text: "Message does not exist"}).of(id)
}

// Gone returns the error for a message that can no longer be downloaded.
func Gone(id string) *Issue {
	return (&Issue{Status: 410, Event: eventReceive, Text: "Message no longer available for download"}).of(id)
}

func notSent(id string) *Issue {
	return (&Issue{Status: 404, Event: eventTracking, Code: "20", Text: "Message does not exist"}).of(id)
}
