apiVersion: v2
name: vertebra
description: A distributed database for health records
type: application
version: 0.11.0-dev
appVersion: 0.11.0-dev
