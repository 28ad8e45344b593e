tags: {Tokens: Tokens}
description: Tokens issues access tokens to registered applications, for themselves and for their users.
defaults:
  answers: {types: [application/json]}
operations:
  IssueToken:
    route: POST /oauth2/token
    summary: Exchange a signed assertion for a token.
    description: >-
      The assertion is a JWT. Its header has alg RS512, typ JWT and the kid of a registered key. iss and sub are the API key, aud is
      this URL or a list that contains it, jti is new each time, and exp is at most five minutes away. `vertebra access token`
      signs one and sends it.
    security: none
    reads: {schema: TokenRequest, types: [application/x-www-form-urlencoded]}
    answers: {schema: Token}
    refuses: {schema: TokenError, types: [application/json]}
  UserInfo:
    route: GET /oauth2/userinfo
    summary: Get the user of a token.
    answers: {schema: UserInfo}
  OAuthMetadata:
    route: GET /.well-known/oauth-authorization-server
    summary: Read the OAuth server metadata (RFC 8414), which names the token endpoint.
    security: none
    answers: {schema: Discovery}
    refuses: {schema: TokenError, types: [application/json]}
schemas:
  Discovery:
    type: object
    additionalProperties: true
    required: [token_endpoint]
    properties:
      token_endpoint: {type: string}
      grant_types_supported: &texts {type: array, items: {type: string}}
      token_endpoint_auth_methods_supported: *texts
      token_endpoint_auth_signing_alg_values_supported: *texts
  TokenRequest:
    type: object
    required: [grant_type, client_assertion_type, client_assertion]
    properties:
      grant_type: {type: string, enum: [client_credentials, "urn:ietf:params:oauth:grant-type:token-exchange", refresh_token]}
      client_assertion_type: {type: string}
      client_assertion: {type: string}
      subject_token: {type: string, description: "The user's id_token, in a token exchange."}
      subject_token_type: {type: string}
      refresh_token: {type: string}
  Token:
    type: object
    required: [access_token, expires_in, token_type]
    properties:
      access_token: {type: string}
      expires_in: {type: string, description: Seconds.}
      token_type: {type: string}
      issued_token_type: {type: string}
      refresh_token: {type: string}
      refresh_count: {type: string}
      refresh_token_expires_in: {type: string}
  TokenError: {type: object, properties: {error: {type: string}, error_description: {type: string}, message_id: {type: string}}}
  UserInfo: {type: object, additionalProperties: true}
examples:
  - name: issue-token
    summary: For the application itself. Put in an assertion of your own
    operation: IssueToken
    as: assertion
    body: |
      {"grant_type": "client_credentials", "client_assertion_type": "urn:ietf:params:oauth:client-assertion-type:jwt-bearer", "client_assertion": "THE-ASSERTION"}
  - {name: oauth-metadata, summary: The token endpoint, operation: OAuthMetadata}
  - {name: user-info, summary: A clinician's, operation: UserInfo, as: user:clinician}
