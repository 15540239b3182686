import 'dart:async';

/// Browsers fire a timer at once if its milliseconds exceed 31 bits.
const _timerMax = Duration(days: 24);

/// Thrown by the waits of a canceled [Scope]. It never reaches the app.
final class Canceled implements Exception {
  const Canceled();
}

/// Something whose changes [Scope.until] can wait for.
abstract interface class Observable {
  /// Calls [onChange] synchronously at each change, until [scope] is canceled.
  void observe(Scope scope, void Function() onChange);
}

/// The lifetime of some tasks, timers and subscriptions, such as those of a connection or a room.
///
/// Dart cannot cancel a future, so every task waits through its scope. The code after such a wait runs only while the
/// scope is active. That does not extend to its callers: in WebAssembly, other tasks can run while an `async` function returns.
final class Scope {
  /// A scope that ends with the first of its [parents].
  Scope([List<Scope> parents = const []]) {
    for (final parent in parents) {
      onCancel(parent.onCancel(cancel));
    }
  }

  final _cleanups = <Object, void Function()>{};
  bool _isActive = true;

  bool get isActive => _isActive;

  Scope child() => Scope([this]);

  /// Runs the cleanups synchronously, newest first.
  void cancel() {
    if (!_isActive) return;
    _isActive = false;
    for (final key in _cleanups.keys.toList().reversed) {
      _cleanups.remove(key)?.call();
    }
  }

  /// Adds a cleanup, or runs it if the scope has ended. Returns a function that removes it.
  void Function() onCancel(void Function() cleanup) {
    final key = Object();
    if (_isActive) {
      _cleanups[key] = cleanup;
    } else {
      cleanup();
    }
    return () => _cleanups.remove(key);
  }

  /// Starts [task] synchronously, and does not wait for it.
  void spawn(Future<void> Function() task) {
    if (_isActive) unawaited(task().then<void>((_) {}).onError<Canceled>((_, _) {}));
  }

  /// Starts a timer. The result is active until it fires or is canceled.
  Scope after(Duration delay, [void Function()? action]) {
    final pending = child();
    final timer = Timer(delay < _timerMax ? delay : _timerMax, () {
      pending.cancel();
      action?.call();
    });
    return pending..onCancel(timer.cancel);
  }

  Future<T> wait<T>(Future<T> future) {
    // Synchronous, so that nothing can cancel the scope between the check and the caller's next statement.
    final result = Completer<T>.sync();
    final forget = onCancel(() => scheduleMicrotask(() => result.completeError(const Canceled())));
    void finish(void Function() complete) {
      forget();
      if (_isActive) complete();
    }

    unawaited(
      future.then(
        (value) => finish(() => result.complete(value)),
        onError: (Object error, StackTrace stack) => finish(() => result.completeError(error, stack)),
      ),
    );
    return result.future;
  }

  /// Waits for a [condition] on [sources], which still holds when the caller continues. Returns false at the [timeout].
  Future<bool> until(List<Observable> sources, bool Function() condition, {Duration? timeout}) {
    final waiting = child();
    final result = Completer<bool>.sync();
    void finish() {
      waiting.cancel();
      result.complete(condition());
    }

    void checkSoon() => scheduleMicrotask(() {
      if (waiting.isActive && condition()) finish();
    });

    for (final source in sources) {
      source.observe(waiting, checkSoon);
    }
    if (timeout != null) waiting.after(timeout, finish);
    checkSoon();
    return wait(result.future);
  }

  Future<void> sleep(Duration duration) => until(const [], () => false, timeout: duration);

  /// Runs [task] in a child scope. After [timeout], cancels it and throws [error].
  Future<T> limit<T>(Duration timeout, Exception error, Future<T> Function(Scope) task) async {
    final limited = child();
    limited.after(timeout, limited.cancel);
    try {
      return await limited.wait(task(limited));
    } on Canceled {
      if (_isActive) throw error;
      rethrow;
    } finally {
      limited.cancel();
    }
  }
}
