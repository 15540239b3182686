apiVersion: v2
name: rollcall
description: A clustered presence server
type: application
version: 0.7.0
appVersion: 0.7.0
# The time zone of a CronJob is stable from 1.27.
kubeVersion: ">=1.27.0-0"
keywords: [presence, websocket, raft]
