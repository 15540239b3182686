import 'dart:async';

import '../model/json.dart';
import 'scope.dart';

/// A value that changes, as a stream.
///
/// Each listener receives the current [value] first, and then the changes. One that is paused or slow skips to the
/// latest value.
final class LiveValue<T> extends StreamView<T> {
  LiveValue._(super.stream, this._read);

  final T Function() _read;

  /// The current value, such as for the `initialData` of a `StreamBuilder`.
  T get value => _read();
}

/// A variable that can be observed. Setting an equal value does nothing.
final class Cell<T> implements Observable {
  Cell(this._value);

  final _observers = <Object, void Function()>{};
  T _value;

  T get value => _value;

  set value(T next) {
    if (deepEquals(_value, next)) return;
    _value = next;
    for (final key in _observers.keys.toList()) {
      _observers[key]?.call();
    }
  }

  @override
  void observe(Scope scope, void Function() onChange) {
    final key = Object();
    _observers[key] = onChange;
    scope.onCancel(() => _observers.remove(key));
  }

  /// The app's view of this cell. When [owner] ends, it changes to [last] and is done.
  LiveValue<T> expose(Scope owner, T Function() last) =>
      LiveValue._(streamOf(owner, (_) => this, last), () => owner.isActive ? value : last());
}

/// Streams the cell that [subscribe] returns for the lifetime of each listener, and [last] when [owner] ends.
///
/// Listeners run in microtasks of their own, so the app never sees or changes the client in the middle of an update.
Stream<T> streamOf<T>(Scope owner, Cell<T> Function(Scope) subscribe, T Function() last) =>
    Stream.multi(isBroadcast: true, (output) {
      final scope = owner.child();
      final cell = scope.isActive ? subscribe(scope) : null;
      Object? delivered = Object();
      void deliverSoon() => scheduleMicrotask(() {
        if (output.isPaused || output.isClosed) return;
        final isLive = cell != null && scope.isActive;
        final value = isLive ? cell.value : last();
        if (!deepEquals(delivered, value)) output.addSync(value);
        delivered = value;
        if (!isLive) output.closeSync();
      });

      cell?.observe(scope, deliverSoon);
      scope.onCancel(deliverSoon);
      output
        ..onResume = deliverSoon
        ..onCancel = scope.cancel;
      deliverSoon();
    });
