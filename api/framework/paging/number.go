package paging

import (
	"context"
	"strconv"

	"vertebra/api/fhir"
)

// SealNumber returns the cursor that follows an NHS number.
func (p *Pager) SealNumber(ctx context.Context, l List, last fhir.Number) (string, error) {
	n, _ := strconv.ParseInt(string(last), 10, 64)
	return p.Seal(ctx, l, Cursor{Position: "p" + strconv.FormatInt(n, 36)})
}

// OpenNumber returns the NHS number that a cursor follows, or -1 at the start of the list.
func (p *Pager) OpenNumber(ctx context.Context, l List, text string) (int64, error) {
	c, err := p.Open(ctx, l, text)
	if err != nil || c.Position == "" {
		return -1, err
	}
	n, err := strconv.ParseInt(c.Position[1:], 36, 64)
	if err != nil || n > 9_999_999_999 {
		return -1, l.Invalid
	}
	return n, nil
}
