package prescriptions

import (
	"bytes"
	"math"
	"slices"
)

// maxLog limits the log to MaxChanges entries from messages, plus a few from timers for each issue.
const maxLog = MaxChanges + 8*MaxIssues

// maxCount limits numbers that are not lengths.
const maxCount = math.MaxInt32

// code describes the stored form of a prescription.
func (p *Prescription) code(c *coder) {
	p.codeState(c)
	list(c, &p.Changes, maxLog, c.change)
	c.timestamp(&p.Deleted)
}

// codeForSupplies decodes what [Supplies] needs. That includes the log only if the prescription is deleted or may be
// withheld. If it is not deleted, the record ends in a zero byte, which no other timestamp does.
func (p *Prescription) codeForSupplies(c *coder) {
	if !bytes.HasSuffix(c.data, []byte{0}) || slices.Contains(c.texts, reasonWithheld) {
		p.code(c)
		return
	}
	p.codeState(c)
	c.data = nil
}

// codeState describes the fields that precede the log.
func (p *Prescription) codeState(c *coder) {
	text(c, &p.ID)
	text(c, &p.LongID)
	small(c, &p.Course)
	text(c, &p.Type)
	c.timestamp(&p.Written)
	c.timestamp(&p.Start)
	c.timestamp(&p.End)
	c.count(&p.SupplyDays, maxCount)
	text(c, &p.SiteType)
	c.actor(&p.Prescriber)
	c.flag(&p.SignatureFails)
	list(c, &p.Items, maxPlaceholders, c.item)
	text(c, &p.Nominated)
	list(c, &p.Nominations, maxLog, func(n *Nomination) {
		text(c, &n.Pharmacy)
		c.timestamp(&n.Until)
	})
	list(c, &p.Issues, MaxIssues, c.issue)
	one := 1 // the number of the first issue, which earlier releases read
	c.count(&one, maxCount)
	c.count(&p.Current, MaxIssues)
}

func (c *coder) actor(a *Actor) {
	text(c, &a.Organisation)
	text(c, &a.OrganisationName)
	text(c, &a.Role)
	text(c, &a.User)
	text(c, &a.Name)
}

func (c *coder) item(i *Item) {
	text(c, &i.ID)
	text(c, &i.Code)
	text(c, &i.Medication)
	c.count(&i.Issues, MaxIssues)
}

// issue describes the stored form of an issue. For an unused issue, which is common, only the statuses are stored.
func (c *coder) issue(i *Issue) {
	small(c, &i.Status)
	touched := i.Release != "" || !i.Completed.IsZero() || len(i.Notifications)+len(i.Claims) > 0
	c.flag(&touched)
	list(c, &i.Items, maxPlaceholders, c.itemState)
	if !touched {
		return
	}
	text(c, &i.Release)
	c.timestamp(&i.Released)
	c.actor(&i.Dispenser)
	c.timestamp(&i.Completed)
	list(c, &i.Notifications, maxLog, c.notified)
	list(c, &i.Claims, maxLog, func(m *AcceptedClaim) {
		text(c, &m.Message)
		c.timestamp(&m.At)
	})
}

func (c *coder) itemState(s *ItemState) {
	small(c, &s.Status)
	touched := !s.Dispensed.IsZero() || s.Reason != "" || s.Cancellation.IsRequested() || !s.Update.At.IsZero()
	c.flag(&touched)
	if !touched {
		return
	}
	c.timestamp(&s.Dispensed)
	text(c, &s.Reason)
	text(c, &s.Cancellation.Message)
	text(c, &s.Cancellation.Reason)
	text(c, &s.Cancellation.ReasonDisplay)
	c.actor(&s.Cancellation.By)
	c.timestamp(&s.Cancellation.At)
	c.itemUpdate(&s.Update)
}

func (c *coder) itemUpdate(u *ItemUpdate) {
	text(c, &u.Status)
	c.flag(&u.Terminal)
	c.timestamp(&u.At)
}

func (c *coder) notified(n *AppliedNotification) {
	text(c, &n.Message)
	c.timestamp(&n.At)
	c.timestamp(&n.HandedOver)
	small(c, &n.Status)
	small(c, &n.before.status)
	c.timestamp(&n.before.completed)
	list(c, &n.before.items, MaxItems, func(s *itemSnapshot) {
		small(c, &s.status)
		c.timestamp(&s.dispensed)
		text(c, &s.reason)
	})
}

func (c *coder) change(l *Change) {
	c.count(&l.Sequence, maxLog)
	c.timestamp(&l.At)
	small(c, &l.Event)
	text(c, &l.Message)
	c.actor(&l.By)
	c.count(&l.Issue, maxCount)
	item := l.Item + 1
	c.count(&item, maxPlaceholders)
	l.Item = item - 1
	small(c, &l.CancelCode)
	text(c, &l.Reason)
	text(c, &l.Reference)
	list(c, &l.Steps, 4*MaxIssues, func(s *Step) {
		c.count(&s.Issue, MaxIssues)
		small(c, &s.Event)
		small(c, &s.From)
		small(c, &s.To)
		list(c, &s.Items, maxPlaceholders, func(i *ItemStep) {
			small(c, &i.From)
			small(c, &i.To)
		})
	})
}
