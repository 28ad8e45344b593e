apiVersion: v2
name: vertebra
description: A distributed database for health records
type: application
version: 0.9.0
appVersion: 0.9.0
