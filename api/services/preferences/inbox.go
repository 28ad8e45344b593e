package preferences

import (
	"bytes"
	"context"
	"errors"

	"vertebra/api/fhir"
	"vertebra/api/framework/service"
	"vertebra/api/framework/tabular"
)

// upholdTooLong is the reply to a file that is over the limits.
const upholdTooLong = "The file contains more than 500000 NHS Numbers."

// checkOptOuts replies to a bulk check with the same numbers, leaving out people who have opted out. A message with
// another workflow, no subject or no local id gets no reply.
//
// The reply reflects the opt-outs at the time when the file arrived, so local replicas can serve the reads. It is built
// in full before it is sent, because a single bad row changes the whole reply.
func (s *server) checkOptOuts(ctx context.Context, l service.InboundMessage) error {
	if l.Workflow != UpholdWorkflow || l.Subject == "" || l.LocalID == "" {
		return nil
	}
	var reply bytes.Buffer
	err := FilterOptedOut(ctx, l.Body, &reply, func(ctx context.Context, numbers []fhir.Number) ([]bool, error) {
		return AllOptedOut(ctx, s.env, l.Arrived, numbers)
	})
	switch {
	case errors.Is(err, tabular.ErrTooLarge):
		reply.Reset()
		reply.WriteString(upholdTooLong)
	case errors.Is(err, ErrInvalidRows), service.IsCorruptGzip(err):
		reply.Reset()
		reply.WriteString(InvalidReply)
	case err != nil:
		return err
	}
	return l.Reply(ctx, &reply)
}
