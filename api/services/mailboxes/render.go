package mailboxes

import (
	"cmp"
	"encoding/json"
	"net/url"
	"strings"
	"time"
)

// The words that stand in a path where a mailbox's id would: of look-ups by organisation, and by
// workflow alone.
const (
	LookupWord = "endpointlookup"
	SearchWord = "workflowsearch"
)

// Format is a version of the interface's JSON. Clients rely on the names of its members, so what an
// earlier release named otherwise has both names.
type Format uint8

// The formats.
const (
	// FormatV1 names members in camel case. It is what a client that asks for nothing gets.
	FormatV1 Format = 1
	// FormatV2 names members in snake case.
	FormatV2 Format = 2
)

// contentTypeV2 is what a client accepts that wants FormatV2.
const contentTypeV2 = "application/vnd.mesh.v2+json"

// ParseAccept reads which format a client wants, out of its Accept header.
func ParseAccept(accept string) Format {
	if strings.Contains(strings.ToLower(accept), contentTypeV2) {
		return FormatV2
	}
	return FormatV1
}

// ContentType is the media type of answers.
func (f Format) ContentType() string {
	if f == FormatV2 {
		return contentTypeV2
	}
	return "application/json"
}

// members are those of a JSON object.
type members map[string]any

func (m members) json() []byte {
	body, err := json.Marshal(m)
	if err != nil { // texts and numbers only
		return []byte("{}")
	}
	return body
}

// Refusal renders one. internalID finds its log line.
func (f Format) Refusal(i *Issue, internalID string) []byte {
	if f == FormatV1 {
		return members{"messageID": i.MessageID, "errorEvent": i.Event, "errorCode": i.Code, "errorDescription": i.Text}.json()
	}
	detail := members{"event": i.Event, "code": i.Code, "msg": i.Text}
	return members{"message_id": i.MessageID, "internal_id": internalID, "detail": []any{detail}}.json()
}

// Handshake renders that the mailbox is there; FormatV2 has nothing to say.
func (f Format) Handshake(mailbox string) []byte {
	if f == FormatV2 {
		return nil
	}
	return members{"mailboxId": mailbox, "mailboxID": mailbox}.json()
}

// Acknowledged renders that a message was; FormatV2 has nothing to say.
func (f Format) Acknowledged(id string) []byte {
	if f == FormatV2 {
		return nil
	}
	return members{"messageId": id, "messageID": id}.json()
}

// Sent renders that a message, or its first chunk, was taken.
func (f Format) Sent(id string) []byte {
	if f == FormatV2 {
		return members{"message_id": id}.json()
	}
	return members{"messageID": id}.json()
}

// SentChunk renders that a further chunk was taken.
func (f Format) SentChunk(id string, n int) []byte {
	if f == FormatV2 {
		return f.Sent(id)
	}
	return members{"messageID": id, "blockID": n}.json()
}

// Inbox renders a page of an inbox. path is the inbox's own, query what it was asked with, count
// about how many messages wait in all.
func (f Format) Inbox(p Page, count int, path string, query url.Values) []byte {
	links := map[string]string{"self": withQuery(path, query)}
	if p.Next != "" {
		next := url.Values{}
		for _, name := range [...]string{"max_results", "workflow_filter"} {
			if value := query.Get(name); value != "" {
				next.Set(name, value)
			}
		}
		next.Set("continue_from", p.Next)
		links["next"] = withQuery(path, next)
	}
	all := members{"messages": p.IDs, "links": links}
	if f == FormatV2 {
		all["approx_inbox_count"] = count
	}
	return all.json()
}

func withQuery(path string, query url.Values) string {
	if len(query) == 0 {
		return path
	}
	return path + "?" + query.Encode()
}

// Count renders how many messages wait; all says that none was left out.
func (f Format) Count(n int, all bool, internalID string) []byte {
	if f == FormatV2 {
		return members{"count": n}.json()
	}
	return members{"count": n, "internalID": internalID, "allResultsIncluded": all}.json()
}

// Addresses renders what a look-up found.
func (f Format) Addresses(found []Address, queryID string) []byte {
	results := make([]members, len(found))
	for i, a := range found {
		results[i] = members{"address": a.ID, "description": a.Name, "endpoint_type": "MESH"}
		if f == FormatV2 {
			results[i]["mailbox_id"], results[i]["mailbox_name"] = a.ID, a.Name
		} else {
			results[i]["endpointType"] = "MESH"
		}
	}
	all := members{"query_id": queryID, "results": results}
	if f == FormatV1 {
		all["queryID"] = queryID
	}
	return all.json()
}

// Tracking renders how a message stands, as its sender may know it. from is the sender's mailbox, to
// the recipient's.
func (f Format) Tracking(m Message, from, to Mailbox) []byte {
	s := m.standing()
	encoding := ""
	if m.Gzip {
		encoding = "gzip"
	}
	if f == FormatV2 {
		all := members{
			"message_id": m.ID, "local_id": m.LocalID, "workflow_id": m.Workflow, "filename": m.fileName(), "status": m.State,
			"recipient": m.To, "recipient_name": to.Name, "recipient_ods_code": to.ODS, "recipient_org_code": to.Organisation, "recipient_org_name": "",
			"status_success": s.success, "status_event": eventTransfer, "status_code": s.code, "status_description": s.text,

			"message_type": m.Type, "subject": m.Subject, "partner_id": m.PartnerID, "sender": m.From, "recipient_billing_entity": to.BillingEntity,
			"content_encoding": encoding, "checksum": m.Checksum, "is_compressed": m.Gzip, "chunk_count": m.Chunks, "file_size": m.Size,
		}
		for name, at := range map[string]int64{
			"upload_timestamp": m.Sent, "expiry_time": s.expires, "status_timestamp": s.since, "download_timestamp": s.taken,
		} {
			if at != 0 { // no text is no time
				all[name] = time.UnixMicro(at).UTC().Format(time.RFC3339)
			}
		}
		return all.json()
	}
	success := "SUCCESS"
	if !s.success {
		success = "ERROR"
	}
	return members{
		"messageId": m.ID, "dtsId": m.ID, "localId": m.LocalID, "workflowId": m.Workflow, "partnerId": m.PartnerID, "linkedMsgId": m.Linked,
		"fileName": m.fileName(), "fileSize": m.Size, "subject": m.Subject, "messageType": titled(strings.ToLower(string(cmp.Or(m.Type, Data)))),
		"status": titled(string(m.State)), "statusSuccess": success, "statusCode": s.code, "statusEvent": eventTransfer, "statusDescription": s.text,
		"statusTimestamp": stamp(s.since), "uploadTimestamp": stamp(m.Sent), "downloadTimestamp": stamp(s.taken), "expiryTime": stamp(s.expires),
		"sender": m.From, "senderName": from.Name, "senderOdsCode": from.ODS, "senderOrgCode": from.Organisation, "senderOrgName": "",
		"recipient": m.To, "recipientName": to.Name, "meshRecipientOdsCode": to.ODS, "recipientOrgCode": to.Organisation, "recipientOrgName": "",
		"chunkCount": m.Chunks, "contentEncoding": encoding, "checksum": m.Checksum, "addressType": addressType, "version": controlVersion,

		"messageID": m.ID, "localID": m.LocalID, "workflowID": m.Workflow, "partnerID": m.PartnerID, "filename": m.FileName,
		"recipientOdsCode": to.ODS, "recipientBillingEntity": to.BillingEntity, "isCompressed": m.Gzip,
	}.json()
}

// standing is what has become of a message. Times are as in Message.
type standing struct {
	success    bool
	code, text string
	// since is when it came to its state, taken when the recipient had it, expires when it leaves
	// the inbox unless it is taken.
	since, taken, expires int64
}

func (m Message) standing() standing {
	s := standing{success: true, code: "00", text: "Transferred to recipient mailbox"}
	switch m.State {
	case Uploading:
		return standing{success: true} // nothing has become of it yet
	case Accepted:
		s.since, s.expires = m.Arrived, m.Arrived+CollectTime.Microseconds()
	case Acknowledged:
		s.since, s.taken = m.Ended, m.Ended
	case Undeliverable:
		return standing{code: "14", text: "Undelivered message", since: m.Ended}
	}
	return s
}

// titled is a lower-case word as FormatV1 spells it.
func titled(word string) string {
	if word == "" {
		return ""
	}
	return strings.ToUpper(word[:1]) + word[1:]
}

// stamp is a time as FormatV1 and headers write it; empty for none.
func stamp(micros int64) string {
	if micros == 0 {
		return ""
	}
	return time.UnixMicro(micros).UTC().Format("20060102150405")
}
