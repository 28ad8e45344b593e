package patientrecord

import (
	"context"
	"encoding/hex"
	"fmt"
	"strings"

	"vertebra/api/framework/paging"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// A position in the whole record consists of the index of a part, the key of a stored record, and the type and ID of one
// of that record's resources. A page can therefore start to read at its first record.

// partPosition returns the start of the positions in a part.
func partPosition(part int) string { return fmt.Sprintf("%02x/", part) }

// keyPosition returns the start of the positions in a stored record. It sorts as service.RecordQuery.OnPage does.
func keyPosition(part int, key record.Key) string {
	return fmt.Sprintf("%s%s/%02x%x/", partPosition(part), string(key.Subject), uint8(key.Table), key.Rest)
}

// keyAt returns the record at a position, or the zero key if the position is in another part.
func keyAt(part int, position string) record.Key {
	rest, inPart := strings.CutPrefix(position, partPosition(part))
	subject, rest, _ := strings.Cut(rest, "/")
	rest, _, _ = strings.Cut(rest, "/")
	b, err := hex.DecodeString(rest)
	if !inPart || err != nil || len(b) == 0 {
		return record.Key{}
	}
	return record.Key{Subject: record.Subject(subject), Table: record.Table(b[0]), Rest: string(b[1:])}
}

// readPage adds the resources of a part that fit on the page.
func (k *collector) readPage(ctx context.Context, part int, types []string) error {
	page := k.want.page
	if k.more || page.Position >= partPosition(part+1) {
		return nil
	}
	count := page.Count - len(k.resources)
	if k.bytes >= paging.PageBytes {
		count = 0
	}
	w := paging.NewWindow[service.Resource](page.Position, count, paging.PageBytes-k.bytes)
	q, repeats := k.query, map[string]int{}
	q.From = keyAt(part, page.Position)
	q.Ends = func(key record.Key) bool { return w.EndsBefore(keyPosition(part, key)) }
	err := k.readPart(ctx, q, k.server.parts[part], types, func(one service.Resource) error {
		// Resources without a key may share an ID, such as the summaries of merged numbers.
		position := keyPosition(part, one.Key) + one.Type + "/" + one.ID
		repeats[position]++
		w.Add(fmt.Sprintf("%s/%04x", position, repeats[position]), len(one.Body), one)
		return nil
	})
	if err != nil {
		return err
	}
	for _, one := range w.Items() {
		k.resources, k.bytes, k.last = append(k.resources, one), k.bytes+len(one.Body), w.Last()
	}
	k.more = w.More()
	return nil
}
