# Traefik before the nodes of a region: /etc/traefik/traefik.yaml. docs/guide/proxy.md says what to change.

entryPoints:
  http:
    address: ":80"
    http:
      redirections:
        entryPoint:
          to: https
  https:
    address: ":443"
    http:
      # Keys and queries arrive as they were signed.
      encodeQuerySemicolons: true
      sanitizePath: false
      encodedCharacters:
        allowEncodedSlash: true
        allowEncodedBackSlash: true
        allowEncodedNullCharacter: true
        allowEncodedSemicolon: true
        allowEncodedPercent: true
        allowEncodedQuestionMark: true
        allowEncodedHash: true
    transport:
      respondingTimeouts:
        # An upload may take longer than a minute.
        readTimeout: 0

providers:
  file:
    filename: /etc/traefik/rs3gw.yaml
