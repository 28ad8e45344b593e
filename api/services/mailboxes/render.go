package mailboxes

import (
	"cmp"
	"encoding/json"
	"net/url"
	"strings"
	"time"
)

// The first path segments of the two lookups, which therefore cannot be mailbox IDs.
const (
	LookupPath = "endpointlookup"
	SearchPath = "workflowsearch"
)

// Format is a version of the API's JSON.
type Format uint8

// The formats.
const (
	// FormatV1 uses camel case, and is the default.
	FormatV1 Format = 1
	// FormatV2 uses snake case.
	FormatV2 Format = 2
)

// contentTypeV2 is the media type that selects FormatV2.
const contentTypeV2 = "application/vnd.mesh.v2+json"

// ParseAccept returns the format that an Accept header selects.
func ParseAccept(accept string) Format {
	if strings.Contains(strings.ToLower(accept), contentTypeV2) {
		return FormatV2
	}
	return FormatV1
}

// ContentType returns the media type of responses.
func (f Format) ContentType() string {
	if f == FormatV2 {
		return contentTypeV2
	}
	return "application/json"
}

// members is a JSON object.
type members map[string]any

func (m members) json() []byte {
	body, err := json.Marshal(m)
	if err != nil { // impossible for strings and numbers
		return []byte("{}")
	}
	return body
}

// RenderError renders an error. internalID identifies it in the log.
func (f Format) RenderError(i *Issue, internalID string) []byte {
	if f == FormatV1 {
		return members{"messageID": i.MessageID, "errorEvent": i.Event, "errorCode": i.Code, "errorDescription": i.Text}.json()
	}
	detail := members{"event": i.Event, "code": i.Code, "msg": i.Text}
	return members{"message_id": i.MessageID, "internal_id": internalID, "detail": []any{detail}}.json()
}

// Handshake renders the response to a handshake, which is empty in FormatV2.
func (f Format) Handshake(mailbox string) []byte {
	if f == FormatV2 {
		return nil
	}
	return members{"mailboxId": mailbox}.json()
}

// Acknowledged renders the response to an acknowledgement, which is empty in FormatV2.
func (f Format) Acknowledged(id string) []byte {
	if f == FormatV2 {
		return nil
	}
	return members{"messageId": id}.json()
}

// Sent renders the response to a message or its first chunk.
func (f Format) Sent(id string) []byte {
	if f == FormatV2 {
		return members{"message_id": id}.json()
	}
	return members{"messageID": id}.json()
}

// SentChunk renders the response to a later chunk.
func (f Format) SentChunk(id string, n int) []byte {
	if f == FormatV2 {
		return f.Sent(id)
	}
	return members{"messageID": id, "blockID": n}.json()
}

// Inbox renders a page of an inbox. count estimates the inbox's size, and path and query are those of the request.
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

// Count renders the size of an inbox. all reports that the count is complete.
func (f Format) Count(n int, all bool, internalID string) []byte {
	if f == FormatV2 {
		return members{"count": n}.json()
	}
	return members{"count": n, "internalID": internalID, "allResultsIncluded": all}.json()
}

// Addresses renders the results of a lookup. If set, next is the link to the next page.
func (f Format) Addresses(found []Address, queryID, next string) []byte {
	results := make([]members, len(found))
	for i, a := range found {
		results[i] = members{"endpoint_type": "MESH"}
		if f == FormatV2 {
			results[i]["mailbox_id"], results[i]["mailbox_name"] = a.ID, a.Name
		} else {
			results[i]["address"], results[i]["description"] = a.ID, a.Name
		}
	}
	all := members{"query_id": queryID, "results": results}
	if next != "" {
		all["links"] = members{"next": next}
	}
	return all.json()
}

// Tracking renders a message's delivery status for its sender.
func (f Format) Tracking(m Message, from, to Mailbox) []byte {
	s := m.status()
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
			if at != 0 {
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
	}.json()
}

// deliveryStatus is the delivery status of a message. Times are in Unix microseconds.
type deliveryStatus struct {
	success    bool
	code, text string
	// since is the time of the last state change, and taken that of the acknowledgement.
	since, taken, expires int64
}

func (m Message) status() deliveryStatus {
	s := deliveryStatus{success: true, code: "00", text: "Transferred to recipient mailbox"}
	switch m.State {
	case Uploading:
		return deliveryStatus{success: true}
	case Accepted:
		s.since, s.expires = m.Arrived, m.Arrived+CollectTime.Microseconds()
	case Acknowledged:
		s.since, s.taken = m.Ended, m.Ended
	case Undeliverable:
		return deliveryStatus{code: "14", text: "Undelivered message", since: m.Ended}
	}
	return s
}

// titled capitalises a word.
func titled(word string) string {
	if word == "" {
		return ""
	}
	return strings.ToUpper(word[:1]) + word[1:]
}

// stamp formats a time for FormatV1 and headers. It returns "" for 0.
func stamp(micros int64) string {
	if micros == 0 {
		return ""
	}
	return time.UnixMicro(micros).UTC().Format("20060102150405")
}
