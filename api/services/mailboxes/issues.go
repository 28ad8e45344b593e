package mailboxes

// Issue is a refusal, as the interface words it.
type Issue struct {
	// Status is the HTTP status.
	Status int
	// Event is what was being done and Code the catalogue's number; both may be empty.
	Event, Code string
	// Text says what is wrong, without naming anybody.
	Text string
	// MessageID is the message that it is about, if any.
	MessageID string
}

// Error implements error.
func (i *Issue) Error() string { return "mailboxes: " + i.Text }

// of names the message that the issue is about.
func (i *Issue) of(id string) *Issue {
	i.MessageID = id
	return i
}

// The events that refusals name.
const (
	eventSend     = "SEND"
	eventReceive  = "RECEIVE"
	eventTransfer = "TRANSFER"
	eventTracking = "TRACKING"
	eventAccess   = "AUTHENTICATION"
)

// The catalogue (contract 4.3).

// Forbidden is the answer to a request whose Authorization does not hold. What of it is
// wrong is not said.
func Forbidden() *Issue {
	return &Issue{Status: 403, Event: eventAccess, Text: "Authentication failed"}
}

func notYours(id string) *Issue {
	return (&Issue{Status: 403, Event: eventReceive, Text: "The message is not for this mailbox"}).of(id)
}

// MissingHeader refuses a handshake without a header that it needs.
func MissingHeader(name string) *Issue {
	return &Issue{Status: 400, Event: eventTransfer, Text: "Missing header " + name}
}

// BadHeader refuses a header that is not one of a message.
func BadHeader(name string) *Issue {
	return &Issue{Status: 400, Event: eventTransfer, Text: "Invalid value of header " + name}
}

// NoSuchPath is the answer where the interface has nothing.
func NoSuchPath() *Issue {
	return &Issue{Status: 404, Event: eventTransfer, Text: "There is nothing at this path"}
}

// WrongMethod refuses a method that the path does not have.
func WrongMethod() *Issue {
	return &Issue{Status: 405, Event: eventTransfer, Text: "The path does not have this method"}
}

// BadParameter refuses a query parameter.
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

func fromMismatch() *Issue {
	return &Issue{Status: 400, Event: eventSend, Code: "07", Text: "Invalid from address: it is another mailbox"}
}

func wrongType() *Issue {
	return &Issue{Status: 400, Event: eventSend, Code: "11", Text: "Invalid message type: only DATA can be sent"}
}

// UnknownRecipient refuses a message to a mailbox that nobody has.
func UnknownRecipient() *Issue {
	return &Issue{Status: 417, Event: eventSend, Code: "12", Text: "Unregistered to address"}
}

// EmptyBody refuses a message or chunk without content.
func EmptyBody() *Issue {
	return &Issue{Status: 417, Event: eventSend, Code: "02", Text: "Data file is missing, inaccessible or empty"}
}

// BadChunkRange refuses a chunk that is not of its message, or no chunk at all.
func BadChunkRange() *Issue {
	return &Issue{Status: 417, Event: eventSend, Text: "Invalid chunk range"}
}

// BadEncoding refuses content that is not plain and not compressed by gzip.
func BadEncoding() *Issue {
	return &Issue{Status: 422, Event: eventSend, Text: "The content encoding is not gzip"}
}

// TooLarge refuses content over a limit.
func TooLarge() *Issue {
	return &Issue{Status: 413, Event: eventSend, Text: "The message or chunk is too large"}
}

// TooManyUploads asks a client to come back: the node, or a chunk, has as many uploads as
// it takes at once.
func TooManyUploads() *Issue {
	return &Issue{Status: 429, Event: eventTransfer, Text: "Too many transfers at once"}
}

// NoSuchMessage is the answer where there is no message of the id.
func NoSuchMessage(id string) *Issue {
	return (&Issue{Status: 404, Event: eventReceive, Code: "20", Text: "Message does not exist"}).of(id)
}

// Gone is the answer where a message is not there yet or no more.
func Gone(id string) *Issue {
	return (&Issue{Status: 410, Event: eventReceive, Text: "Message no longer available for download"}).of(id)
}

func notSent(id string) *Issue {
	return (&Issue{Status: 404, Event: eventTracking, Code: "20", Text: "Message does not exist"}).of(id)
}
