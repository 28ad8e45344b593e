# The Debian package. The script build beside this file creates the files listed here and runs nFPM.
name: vertebra
arch: ${ARCH}
version: ${VERSION}
version_schema: none
section: database
priority: optional
maintainer: Vertebra <vertebra@localhost>
license: MIT
description: |
  distributed database for health records
  A sharded key-value store and search index, replicated with raft, that
  clinical systems use over FHIR R4 or gRPC. One program is the node and the
  operator's command line.
depends: [passwd]
recommends: [ca-certificates]
contents:
  - {src: vertebra, dst: /usr/bin/vertebra}
  - {src: vertebra.service, dst: /usr/lib/systemd/system/vertebra.service}
  - {src: docs/deploy/vertebra-clock.service, dst: /usr/lib/systemd/system/vertebra-clock.service}
  - {src: debian/60-vertebra.rules, dst: /usr/lib/udev/rules.d/60-vertebra.rules}
  - {src: debian/node.yaml, dst: /etc/vertebra/node.yaml, type: config|noreplace}
  - {src: completion.bash, dst: /usr/share/bash-completion/completions/vertebra}
  - {src: completion.zsh, dst: /usr/share/zsh/vendor-completions/_vertebra}
  - {src: completion.fish, dst: /usr/share/fish/vendor_completions.d/vertebra.fish}
  - {src: man/*, dst: /usr/share/man/man1/}
  - {src: docs, dst: /usr/share/doc/vertebra/docs, type: tree}
  - {src: README.md, dst: /usr/share/doc/vertebra/README.md}
  - {src: CHANGELOG.md, dst: /usr/share/doc/vertebra/CHANGELOG.md}
  - {src: copyright, dst: /usr/share/doc/vertebra/copyright}
scripts:
  postinstall: debian/postinst
  preremove: debian/prerm
  postremove: debian/postrm
