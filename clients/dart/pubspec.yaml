name: rollcall
description: The client of the Rollcall presence server, for Flutter, the Dart VM and the web.
version: 0.7.0
publish_to: none

environment:
  sdk: ^3.8.0
