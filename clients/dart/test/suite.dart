// What the conformance suite does not cover: the Dart API, exact timers and the transports. run.dart starts it.
import 'cases/connection.dart';
import 'cases/held_status.dart';
import 'cases/own.dart';
import 'cases/rooms.dart';
import 'cases/server.dart';
import 'cases/session_end.dart';
import 'cases/subscriptions.dart';
import 'support/harness.dart';

Future<void> main() {
  connectionTests();
  tokenTests();
  statusTests();
  heldStatusTests();
  sessionEndTests();
  valueTests();
  dndTests();
  presenceTests();
  groupAndProfileTests();
  membershipTests();
  observingTests();
  typingTests();
  serverTests();
  return runTests();
}
