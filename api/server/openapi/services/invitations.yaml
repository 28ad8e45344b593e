tags: {InvitationPreferences: Invitation preferences}
defaults:
  reads: {types: [application/fhir+json, application/json]}
operations:
  UpdateInvitationPreferences:
    headers: {ETag: The new version.}
    parameters:
      - {name: If-Match, in: header, required: true, example: 'W/"0"', description: The version that is replaced.}
signatures:
  ReadInvitationPreferences: {response: Consent}
  UpdateInvitationPreferences: {request: Consent, response: Consent}
examples:
  - name: decline-invitations
    summary: Decline breast screening, and ask for other invitations by email
    operation: UpdateInvitationPreferences
    as: patient-access:9993997404
    parameters: {nhsNumber: "9993997404"}
    body: |
      {
        "resourceType": "Consent",
        "status": "active",
        "extension": [{"url": "urn:vertebra:channel", "valueCode": "email"}],
        "provision": {
          "type": "permit",
          "provision": [{"type": "deny", "code": [{"coding": [{"system": "urn:screening", "code": "breast"}]}]}]
        }
      }
  - name: read-invitation-preferences
    summary: Read the preferences
    operation: ReadInvitationPreferences
    as: patient-access:9993997404
    parameters: {nhsNumber: "9993997404"}
