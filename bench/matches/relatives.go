package matches

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"vertebra/api/framework/access"
	"vertebra/api/load"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
)

var errNoGRPC = errors.New("the node's gRPC address is unknown")

// loadRelatives gives a record to each relative or namesake whose case requires one.
func (n Node) loadRelatives(ctx context.Context, cases []deathCase) error {
	var relatives []resident
	for _, c := range cases {
		d := c.death
		if c.survivor != "" && c.deceased != "" {
			relatives = append(relatives, resident{c.deceased, d.Family, d.Given, d.Gender, d.BirthDate, d.Postcode})
		}
	}
	return n.load(ctx, relatives)
}

// load gives a record to each of the people.
func (n Node) load(ctx context.Context, residents []resident) error {
	var lines bytes.Buffer
	for _, r := range residents {
		fmt.Fprintf(&lines, `{"resourceType":"Patient","id":%q,"name":[{"use":"usual","family":%q,"given":["%s"]}],`+
			`"gender":%q,"birthDate":%q,"address":[{"use":"home","postalCode":%q}]}`+"\n",
			r.number, r.family, strings.ReplaceAll(r.given, " ", `","`), cmp.Or(r.gender, "unknown"), r.birth, r.postcode)
	}
	if lines.Len() == 0 {
		return nil
	} else if n.GRPC == "" {
		return errNoGRPC
	}
	conn, err := grpc.NewClient("passthrough:///"+n.GRPC, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx = metadata.AppendToOutgoingContext(ctx,
		"nhsd-access-mode", "application-restricted", "nhsd-application-id", "bench", "nhsd-scopes", access.LoadScope)
	summary, err := load.Run(ctx, vertebrav1.NewLocatorClient(conn), &lines, load.Options{})
	if err == nil && summary.Bad > 0 {
		err = fmt.Errorf("the node rejected %d of them", summary.Bad)
	}
	if err != nil {
		return fmt.Errorf("loading relatives and namesakes: %w", err)
	}
	return nil
}
