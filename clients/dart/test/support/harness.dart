// What the tests need of package:test. The package depends only on the SDK.
import 'dart:async';

import 'package:rollcall/rollcall.dart';
import 'package:rollcall/src/model/json.dart';

final _tests = <String, FutureOr<void> Function()>{};

void test(String name, FutureOr<void> Function() body) => _tests[name] = body;

void expect(Object? actual, Object? expected) {
  if (!deepEquals(actual, expected)) throw StateError('Expected $expected, but got $actual');
}

void expectThrows<T extends Object>(void Function() body) {
  try {
    body();
  } on T {
    return;
  }
  throw StateError('Expected $T');
}

/// `ok`, or the code of the failure.
Future<String> outcomeOf(Future<void> call) =>
    call.then((_) => 'ok').onError<RollcallException>((error, _) => error.code);

/// Runs the tests in order. An unhandled error fails the test that caused it.
Future<void> runTests() async {
  final failed = <String>{};
  for (final MapEntry(key: name, value: body) in _tests.entries) {
    final done = Completer<void>();
    void finish() => done.isCompleted ? null : done.complete();
    runZonedGuarded<void>(() => Future(body).timeout(const Duration(minutes: 2)).then((_) => finish()), (error, stack) {
      failed.add(name);
      print('FAIL $name\n$error\n$stack');
      finish();
    });
    await done.future;
    if (!failed.contains(name)) print('ok   $name');
  }
  print('${_tests.length - failed.length} tests passed, ${failed.length} failed');
}
