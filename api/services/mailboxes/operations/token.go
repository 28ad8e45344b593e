package operations

import (
	"context"
	"strings"

	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	"vertebra/api/services/mailboxes"
)

// hasScheme reports whether an Authorization header names the scheme.
func hasScheme(header, scheme string) bool {
	first, _, _ := strings.Cut(strings.TrimSpace(header), " ")
	return strings.EqualFold(first, scheme)
}

// admitToken authenticates a request by its access token, or by a gateway's headers. Unlike a signature, a token has no
// nonce to consume, so this commits nothing.
func (c *call) admitToken(ctx context.Context, writes bool) error {
	caller, err := c.Identify(ctx)
	if service.Is[*access.AuthError](err) {
		// The status is that of any failed authentication here, so a header tells the client to replace its token.
		if hasScheme(c.Request().Header("Authorization"), "Bearer") {
			c.Response().SetHeader("WWW-Authenticate", `Bearer error="invalid_token"`)
		}
		return mailboxes.Forbidden()
	}
	if err != nil {
		return err
	}

	// The audit entry names the mailbox even if the caller is rejected, unless its ID is malformed.
	id := c.Request().Arguments()[0]
	caller.Mailbox, _ = access.MailboxOfScope(access.MailboxScopePrefix + id)
	c.caller = caller

	opens, err := c.server.node.Opens(ctx, caller, id)
	if err != nil {
		return err
	}
	if !opens {
		return mailboxes.Forbidden()
	}
	if !writes {
		// A read uses neither the secrets nor the workflows, and must not wait for the control group's leader.
		c.registryAge = access.TokenLife
	}
	mailbox, found, err := findMailbox(ctx, c.server.env.Store.Permissions, id, c.registryAge)
	if err != nil {
		return err
	}
	if !found {
		return mailboxes.Forbidden()
	}
	c.mailbox, c.caller.Organisation = mailbox, mailbox.ODS
	c.view = c.Request().View
	return nil
}
