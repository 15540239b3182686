import 'dart:math';

import '../model/exception.dart';
import 'scope.dart';

typedef OnError = void Function(RollcallException error);

const defaultFirstBackoff = Duration(seconds: 5);
const _maxBackoff = Duration(seconds: 60);

/// The server's limit for one frame or query.
const _batchMaxUsers = 500;

final random = Random();

Duration shorter(Duration a, Duration b) => a < b ? a : b;

Duration longer(Duration a, Duration b) => a > b ? a : b;

/// A random wait whose upper limit doubles with each failure, as the protocol requires.
Duration backoff(int failures, [Duration first = defaultFirstBackoff]) =>
    shorter(first * (1 << min(failures, 16)), _maxBackoff) * random.nextDouble();

/// Waits for [work] and returns its failure. It does not swallow cancellation.
Future<RollcallException?> failureOf(Future<void> work) async {
  try {
    await work;
    return null;
  } on RollcallException catch (error) {
    return error;
  }
}

extension Retries on Scope {
  /// Repeats [task] for as long as the server asks for a retry.
  Future<void> retryTransient(Future<void> Function() task, {OnError? onRetry}) async {
    while (true) {
      final error = await failureOf(task());
      if (error == null) return;
      final delay = error.retryAfter ?? (throw error);
      onRetry?.call(error);
      await sleep(delay);
    }
  }

  /// Repeats [task] until it succeeds.
  Future<void> retryWithBackoff(Future<void> Function() task, {required OnError onRetry}) async {
    for (var failures = 0; ; failures++) {
      final error = await failureOf(task());
      if (error == null) return;
      onRetry(error);
      await sleep(error.retryAfter ?? backoff(failures));
    }
  }
}

List<List<String>> batchesOf(Iterable<String> users, [int size = _batchMaxUsers]) {
  final all = users.toList();
  return [for (var start = 0; start < all.length; start += size) all.sublist(start, min(start + size, all.length))];
}

/// Sends [users] in batches. One invalid ID fails its whole batch, which is then bisected to isolate it.
Future<void> inBatches(
  Iterable<String> users,
  Future<void> Function(List<String>) send, {
  required void Function(String user, RollcallException error) onInvalid,
  int size = _batchMaxUsers,
}) async {
  for (final batch in batchesOf(users, size)) {
    final error = await failureOf(send(batch));
    if (error == null) continue;
    if (error.code != 'invalid_request') throw error;
    if (batch.length == 1) {
      onInvalid(batch.single, error);
    } else {
      await inBatches(batch, send, onInvalid: onInvalid, size: (batch.length + 1) ~/ 2);
    }
  }
}
