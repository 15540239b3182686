import 'dart:async';

/// Timers that fire only in [elapse]. `DateTime.now` is unaffected.
final class VirtualTime {
  final _outside = Zone.current;
  final _timers = <_Timer>[];
  Duration now = Duration.zero;

  int get activeTimers => _timers.where((timer) => timer.isActive).length;

  ZoneSpecification get specification => ZoneSpecification(
    createTimer: (_, _, _, delay, action) => (_timers..add(_Timer(delay.isNegative ? now : now + delay, action))).last,
  );

  /// Advances the time, and runs all timers and microtasks that become due.
  Future<void> elapse([num seconds = 0]) async {
    final end = now + const Duration(seconds: 1) * seconds;
    while (true) {
      await _outside.run(() => Future<void>.delayed(Duration.zero));
      _timers.retainWhere((timer) => timer.isActive);
      final due = _timers.where((timer) => timer.at <= end);
      if (due.isEmpty) break;
      final next = due.reduce((a, b) => b.at < a.at ? b : a)..cancel();
      now = next.at;
      next.action();
    }
    now = end;
  }
}

final class _Timer implements Timer {
  _Timer(this.at, this.action);

  final Duration at;
  final void Function() action;

  @override
  bool isActive = true;

  @override
  int get tick => 0;

  @override
  void cancel() => isActive = false;
}
